/** The Prometheus endpoints. Their code is loaded by the first scrape. */

import { OnDemand } from '../../base/on-demand.ts';
import { addressOf } from '../../config/values.ts';
import type { HttpPort } from '../../http/http-services.ts';
import type { BuiltIn } from '../../plugin-host/built-in.ts';
import { type PrometheusSettings, prometheusSettings, settings } from './settings.ts';

export const prometheus: BuiltIn = {
  name: 'prometheus',
  config: settings,
  switches: {
    rabbitmq_prometheus: {
      description: 'Metrics on port 15692',
      requires: ['rabbitmq_management_agent', 'rabbitmq_web_dispatch'],
      isDefault: true,
    },
  },
  embed(node) {
    if (node.has('prometheus.tcp.port', 'prometheus.ssl.port')) node.enable('rabbitmq_prometheus');
  },
  serve(node, host) {
    const values = node.config.read(prometheusSettings);
    const scraper = new OnDemand(async () => new (await import('./scraper.ts')).Scraper(node));
    host.onStop(() => scraper.stop());
    host.http('rabbitmq_prometheus', {
      ports: prometheusPorts(values),
      load: async () => (await import('./routes.ts')).metricSite(values, await scraper.get()),
    });
  },
};

export function prometheusPorts(values: PrometheusSettings): readonly HttpPort[] {
  const ports: HttpPort[] = [];
  if (values.prometheusListener !== 'none') {
    ports.push({
      prefix: 'prometheus.tcp',
      protocol: 'http/prometheus',
      purpose: 'Prometheus exporter API over HTTP',
      address: values.prometheusListener ?? addressOf(values.prometheusInterface, values.prometheusPort, 15692),
      options: values.prometheusHttp,
      tls: null,
    });
  }
  if (values.prometheusTlsPort !== null || values.prometheusTls.certFile !== null) {
    ports.push({
      prefix: 'prometheus.ssl',
      protocol: 'https/prometheus',
      purpose: 'Prometheus exporter API over TLS (HTTPS)',
      address: addressOf(values.prometheusTlsInterface, values.prometheusTlsPort, 15691),
      options: values.prometheusHttps,
      tls: values.prometheusTls,
    });
  }
  return ports;
}
