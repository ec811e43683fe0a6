/** The routes of the Prometheus port. */
import type { NodeConfig } from '../config/config.ts';
import type { Route } from '../management/route.ts';
import type { Scraper } from './scraper.ts';

export function metricRoutes(values: NodeConfig, scraper: Scraper): readonly Route[] {
  return [
    {
      method: 'GET',
      path: values.prometheusPath,
      tag: values.isPrometheusLoginRequired ? 'monitoring' : null,
      summary: 'Returns the metrics of this node.',
      handle: async () => ({
        status: 200,
        body: { type: 'text', contentType: 'text/plain; version=0.0.4', pieces: await scraper.aggregated() },
      }),
    },
  ];
}
