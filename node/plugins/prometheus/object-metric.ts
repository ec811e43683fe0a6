/** Declares metrics that have one series for each queue, exchange, connection or channel. */
import type { Labels, MetricHead } from '../../plugin-api/metric.ts';
import type { Row, RowList, Selection } from './rows.ts';
import type { MetricSources } from './sources.ts';
import { headLines, sampleLine } from './text-format.ts';
import type { Totals } from './totals.ts';

export interface ObjectMetric<R> extends MetricHead {
  /** Returns null if the object has no such value. */
  value(row: R): number | null;
  /** Replaces the labels of the row. */
  labels?(row: R): Labels;
  /**
   * How the metric is aggregated. `sum` and `max` cover the current objects. A function returns a total that includes
   * closed or deleted objects. With `none`, the metric is not aggregated.
   */
  readonly aggregate: 'sum' | 'max' | 'none' | ((totals: Totals) => number);
}

export function objectGauge<R>(
  name: string,
  help: string,
  value: (row: R) => number | null,
  aggregate: ObjectMetric<R>['aggregate'] = 'sum',
): ObjectMetric<R> {
  return { name, type: 'gauge', help, value, aggregate };
}

export function objectCounter<R>(
  name: string,
  help: string,
  value: (row: R) => number,
  aggregate: (totals: Totals) => number,
): ObjectMetric<R> {
  return { name, type: 'counter', help, value, aggregate };
}

/** An object metric together with the list of its objects. */
export interface ListedMetric extends MetricHead {
  readonly aggregate: ObjectMetric<Row>['aggregate'];
  /**
   * Yields one line for each object. The line is empty if the object has no series.
   * @param name the name of the series
   */
  lines(name: string, sources: MetricSources, selection: Selection): Iterable<string>;
}

export function listed<R extends Row>(rows: RowList<R>, metrics: readonly ObjectMetric<R>[]): ListedMetric[] {
  return metrics.map((metric) => ({
    ...metric,
    *lines(name, sources, selection) {
      yield headLines({ ...metric, name });
      for (const row of rows(sources, selection)) {
        const value = row === null ? null : metric.value(row);
        if (row === null || value === null) yield '';
        else yield sampleLine(name, { labels: metric.labels?.(row) ?? row.labels, value });
      }
    },
  }));
}
