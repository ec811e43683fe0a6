/** A metric with its current samples, independent of the output format. */

export type Labels = Readonly<Record<string, string>>;

export interface Sample {
  readonly labels: Labels;
  readonly value: number;
  /** Appended to the name of a histogram or summary. */
  readonly suffix?: '_bucket' | '_sum' | '_count';
}

export interface MetricHead {
  /** Unique. Only Warren may use the prefixes `rabbitmq_`, `warren_`, `erlang_`, `process_` and `telemetry_`. */
  readonly name: string;
  readonly type: 'counter' | 'gauge' | 'untyped' | 'histogram' | 'summary';
  /** One line without backslashes. */
  readonly help: string;
}

export interface Metric extends MetricHead {
  readonly samples: readonly Sample[];
}
