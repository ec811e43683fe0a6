/** Connects the broker to an OpenTelemetry collector. Without an endpoint, it loads no other code of this folder. */
import { randomBytes } from 'node:crypto';
import { pooledRandom } from '../../../proto/base/random-pool.ts';
import type { Warnings } from '../../alarms/warnings.ts';
import { SystemTimers } from '../../base/timers.ts';
import type { BrokerMeters } from '../../broker/meters/broker-meters.ts';
import type { NodeOptions } from '../../wiring/node-options.ts';
import type { SpanExporter } from './span-exporter.ts';

/** Returns null if no endpoint is configured. */
export async function startSpanExport(
  { config, clock }: NodeOptions,
  nodeName: string,
  meters: BrokerMeters,
  warnings: Warnings,
): Promise<SpanExporter | null> {
  const { values } = config;
  if (values.otelEndpoint === null) return null;
  const [{ collectorClient }, { MessageSpans }, { SpanExporter }, { TraceSampler }] = await Promise.all([
    import('./collector-client.ts'),
    import('./message-spans.ts'),
    import('./span-exporter.ts'),
    import('./traceparent.ts'),
  ]);
  const send = collectorClient(values.otelEndpoint, values, nodeName);
  const exporter = new SpanExporter({ timers: new SystemTimers(), warnings, spansMax: values.otelSpansMax, send });
  const sampler = new TraceSampler(values.otelSampleRatio);
  meters.observer = new MessageSpans(clock, pooledRandom(randomBytes), sampler, exporter);
  return exporter;
}
