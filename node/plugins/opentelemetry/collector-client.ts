/** Posts spans to a collector by OTLP over HTTP or HTTPS. */

import { warrenVersion } from '../../base/version.ts';
import type { Secret } from '../../config/secret.ts';
import { HttpClient } from '../../network/http-client.ts';
import { encodeSpans } from './otlp.ts';
import type { TelemetrySettings } from './settings.ts';
import type { ExporterParts } from './span-exporter.ts';

const LIMITS = { connectionTimeoutMs: 5000, requestTimeoutMs: 10_000, bytesMax: 64 * 1024 };

export function collectorClient(endpoint: Secret, values: TelemetrySettings, nodeName: string): ExporterParts['send'] {
  const url = new URL(endpoint.expose());
  if (url.pathname === '/') url.pathname = '/v1/traces';
  const configured = (values.otelHeaders ?? []).map(([name, value]) => [name, value.expose()] as const);
  const headers = { ...Object.fromEntries(configured), 'content-type': 'application/json' };
  const resource = {
    'service.name': values.otelServiceName,
    'service.instance.id': nodeName,
    'service.version': warrenVersion,
  };
  const client = new HttpClient(values.otelTls, LIMITS);
  return (spans) => client.send({ method: 'POST', url, headers, body: encodeSpans(resource, spans) });
}
