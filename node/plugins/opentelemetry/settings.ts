/** Declares the settings of the export of OpenTelemetry spans. RabbitMQ has no such settings. */
import type { PluginSettings } from '../../config/plugin-settings.ts';
import { Secret } from '../../config/secret.ts';
import { scalar, type ValuesOf } from '../../config/setting.ts';
import { tlsClientSetting } from '../../config/settings/tls-client.ts';
import { filledText, fraction, integer, type ValueType } from '../../config/values.ts';

const endpoint: ValueType<Secret> = {
  expected: 'an http or https URL (http://collector:4318)',
  isSecret: true,
  parse: (text) => (/^https?:\/\//.test(text) && URL.canParse(text) ? new Secret(text) : null),
};

type RequestHeaders = readonly (readonly [name: string, value: Secret])[];

const headers: ValueType<RequestHeaders> = {
  expected: 'HTTP headers in ASCII, as name=value,name=value',
  isSecret: true,
  parse: (text) => {
    const pairs: [string, Secret][] = [];
    for (const pair of text.split(',')) {
      const match = /^([\w-]+)=([ -~]+)$/.exec(pair.trim());
      if (match === null) return null;
      pairs.push([match[1]!, new Secret(match[2]!)]);
    }
    return pairs;
  },
};

export const telemetrySettings = {
  otelEndpoint: scalar({
    key: 'warren.otel.endpoint',
    type: endpoint,
    default: null,
    defaultText: 'none: no spans',
    doc: 'URL of an OpenTelemetry collector that accepts OTLP over HTTP. A URL without a path gets `/v1/traces`.',
  }),
  otelSampleRatio: scalar({
    key: 'warren.otel.sample_ratio',
    type: fraction(0, 1),
    default: 1,
    doc: 'Share of the sampled traces to which the node adds spans. A trace that the publisher did not sample gets none.',
  }),
  otelServiceName: scalar({
    key: 'warren.otel.service_name',
    type: filledText,
    default: 'warren',
    doc: 'The attribute `service.name` of the spans.',
  }),
  otelHeaders: scalar({
    key: 'warren.otel.headers',
    type: headers,
    default: null,
    defaultText: 'none',
    doc: 'Headers for each request to the collector, for example `authorization=Bearer TOKEN`.',
  }),
  otelSpansMax: scalar({
    key: 'warren.otel.max_buffered_spans',
    type: integer(1, 1_000_000),
    default: 4096,
    doc: 'Maximum number of spans that wait for the collector. Further spans are dropped.',
  }),
  otelTls: tlsClientSetting('warren.otel.ssl_options', 'the OpenTelemetry collector'),
};

export type TelemetrySettings = ValuesOf<typeof telemetrySettings>;

export const settings: PluginSettings = {
  title: 'OpenTelemetry',
  declared: [telemetrySettings],
};
