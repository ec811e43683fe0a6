/**
 * Writes metrics line by line in the Prometheus text format 0.0.4. prom-client cannot do this: it keeps every series in
 * memory and returns one string.
 */
import type { Metric, MetricHead, Sample } from '../../plugin-api/metric.ts';

export const CONTENT_TYPE = 'text/plain; version=0.0.4';

export function headLines({ name, type, help }: MetricHead): string {
  return `# HELP ${name} ${help}\n# TYPE ${name} ${type}\n`;
}

export function sampleLine(name: string, { suffix, labels, value }: Sample): string {
  let pairs = '';
  for (const key in labels) pairs += `${pairs === '' ? '{' : ','}${key}="${escaped(labels[key]!)}"`;
  return `${name}${suffix ?? ''}${pairs}${pairs === '' ? '' : '}'} ${value}\n`;
}

export function* metricLines(metric: Metric): Generator<string> {
  yield headLines(metric);
  for (const sample of metric.samples) yield sampleLine(metric.name, sample);
}

function escaped(value: string): string {
  return /["\\\n]/.test(value) ? value.replace(/["\\]/g, '\\$&').replaceAll('\n', '\\n') : value;
}
