/** Writes the aggregated metrics, and measures the scrapes themselves. The only file that imports prom-client. */
import { Counter, Gauge, Registry, Summary } from 'prom-client';
import type { Metric } from '../../plugin-api/metric.ts';
import { CONTENT_TYPE, metricLines } from './text-format.ts';

export async function aggregatedText(metrics: readonly Metric[]): Promise<string> {
  const registry = new Registry();
  const others: string[] = [];
  for (const metric of metrics) {
    const { name, type, help, samples } = metric;
    if (samples.length === 0) continue; // prom-client would report 0
    if (type !== 'counter' && type !== 'gauge') {
      // Format these metrics without prom-client. It has no untyped metrics, and its histograms cannot take buckets
      // that are already counted.
      others.push(...metricLines(metric));
      continue;
    }
    const options = { name, help, labelNames: Object.keys(samples[0]!.labels), registers: [registry] };
    const series = type === 'counter' ? new Counter(options) : new Gauge(options);
    for (const { labels, value } of samples) series.inc(labels, value);
  }
  return (await registry.metrics()) + others.join('');
}

/** The endpoints, by RabbitMQ's values of the label `registry`. */
export type Endpoint = 'default' | 'per-object' | 'detailed';

export class ScrapeTelemetry {
  private readonly registry = new Registry();
  private readonly duration = this.summary('telemetry_scrape_duration_seconds', 'Duration of completed scrapes');
  private readonly size = this.summary('telemetry_scrape_size_bytes', 'Size of completed scrapes before compression');

  /** Passes the pieces of a scrape on, and appends the duration and size of all scrapes so far. */
  async *measure(endpoint: Endpoint, pieces: AsyncIterable<string>): AsyncGenerator<string> {
    const labels = { registry: endpoint, content_type: CONTENT_TYPE };
    const end = this.duration.startTimer(labels);
    let bytes = 0;
    for await (const piece of pieces) {
      bytes += Buffer.byteLength(piece);
      yield piece;
    }
    end();
    this.size.observe(labels, bytes);
    yield await this.registry.metrics();
  }

  private summary(name: string, help: string): Summary {
    const labelNames = ['registry', 'content_type'];
    return new Summary({ name, help, labelNames, percentiles: [], registers: [this.registry] });
  }
}
