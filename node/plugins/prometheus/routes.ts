/** The routes of the Prometheus port. Source: the rabbitmq_prometheus plugin of RabbitMQ 3.13. */

import { DEFAULT_POLICY } from '../../http/browser-policy.ts';
import type { HttpSite } from '../../http/http-services.ts';
import { badRequest, type Route } from '../../http/route.ts';
import type { Scraper } from './scraper.ts';
import type { PrometheusSettings } from './settings.ts';
import { CONTENT_TYPE } from './text-format.ts';

export function metricSite(values: PrometheusSettings, scraper: Scraper): HttpSite {
  const route = (path: string, summary: string, scrape: (query: URLSearchParams) => AsyncIterable<string>): Route => ({
    method: 'GET',
    path: `${values.prometheusPath}${path}`.replace('//', '/'),
    tag: values.isPrometheusLoginRequired ? 'monitoring' : null,
    summary,
    handle: ({ query }) => ({ status: 200, body: { type: 'text', contentType: CONTENT_TYPE, pieces: scrape(query) } }),
  });
  const routes = [
    route('', 'Returns the metrics of this node.', () =>
      values.isPrometheusPerObject ? scraper.perObject() : scraper.aggregated(),
    ),
    route('/per-object', 'Returns the metrics of each queue, connection and channel.', () => scraper.perObject()),
    route('/detailed', 'Returns the selected metric families.', (query) => detailed(scraper, query)),
  ];
  return { routes, pathPrefix: '', browserPolicy: DEFAULT_POLICY };
}

function detailed(scraper: Scraper, query: URLSearchParams): AsyncIterable<string> {
  const families = query.getAll('family');
  const unknown = families.find((family) => !scraper.familyNames.includes(family));
  if (unknown !== undefined) {
    throw badRequest(`unknown metric family '${unknown}', expected one of ${scraper.familyNames.join(', ')}`);
  }
  const selection = { vhosts: new Set(query.getAll('vhost')), queues: new Set(query.getAll('queue')) };
  return scraper.detailed(new Set(families), selection);
}
