/** Produces the text of a scrape. */
import { Gauge, Registry } from 'prom-client';
import type { MetricSources } from './sources.ts';

export class Scraper {
  private readonly registry = new Registry();

  constructor({ broker }: MetricSources) {
    const connections: Gauge = new Gauge({
      name: 'rabbitmq_connections',
      help: 'Open client connections',
      registers: [this.registry],
      collect: () => connections.set(broker.connections.count),
    });
  }

  aggregated(): Promise<string> {
    return this.registry.metrics();
  }

  stop(): void {
    this.registry.clear();
  }
}
