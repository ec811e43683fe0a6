/** The Prometheus metrics of a node. Their code is loaded by the first scrape. */
import type { Route } from '../../http/route.ts';
import { metricRoutes } from './routes.ts';
import type { Scraper } from './scraper.ts';
import type { MetricSources } from './sources.ts';

export class NodeMetrics {
  private readonly sources: MetricSources;
  private scraper: Promise<Scraper> | null = null;

  constructor(sources: MetricSources) {
    this.sources = sources;
  }

  async routes(): Promise<readonly Route[]> {
    this.scraper ??= import('./scraper.ts').then(({ Scraper }) => new Scraper(this.sources));
    return metricRoutes(this.sources.options.config.values, await this.scraper);
  }

  async stop(): Promise<void> {
    (await this.scraper)?.stop();
  }
}
