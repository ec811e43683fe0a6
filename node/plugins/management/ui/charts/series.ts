/** Turns the counters of the API, such as `publish` and `publish_details`, into the lines of a chart. */

/** The value of a key that ends in `_details`. */
export interface Details {
  readonly rate: number;
  /** Newest first. */
  readonly samples?: readonly { readonly sample: number; readonly timestamp: number }[];
}

export interface LineStyle {
  readonly label: string;
  /** The name of a colour in the style sheet. */
  readonly color: 'in' | 'out' | 'ready' | 'unacked' | 'warn';
  readonly stroke?: 'dashed' | 'dotted';
  /** A minor line is omitted from sparklines. Charts omit it while all its values are 0. */
  readonly isMinor?: boolean;
}

export interface Line extends LineStyle {
  readonly current: number | null;
  /** Values by Unix ms, oldest first. */
  readonly points: ReadonlyMap<number, number>;
}

export interface ChartSpec {
  readonly title: string;
  readonly lines: readonly Line[];
  /** The axis has steps of powers of two. */
  readonly isBytes?: boolean;
  format(value: number | null | undefined): string;
}

/** An object of the API with counters. The API leaves out counters that have never changed. */
export type Counted = object | null | undefined;

/** Returns the line of a length or a level. */
export function levelLine(source: Counted, key: string, style: LineStyle): Line {
  const points = samplesOf(source, key).map(({ timestamp, sample }) => [timestamp, sample] as const);
  return { ...style, current: Reflect.get(source ?? {}, key) ?? null, points: new Map(points) };
}

/** Subtracts a part from a level. Unknown values of the part count as 0. */
export function without(whole: Line, part: Line): Line {
  const points = [...whole.points].map(([time, value]) => [time, value - (part.points.get(time) ?? 0)] as const);
  return { ...whole, current: whole.current && whole.current - (part.current ?? 0), points: new Map(points) };
}

/** Returns the line of a counter's change per second. It has no value where the counter restarted. */
export function rateLine(source: Counted, key: string, style: LineStyle): Line {
  const points = samplesOf(source, key).flatMap(({ timestamp, sample }, i, samples) => {
    const before = samples[i - 1];
    if (before === undefined || sample < before.sample) return [];
    return [[timestamp, (1000 * (sample - before.sample)) / (timestamp - before.timestamp)] as const];
  });
  return { ...style, current: detailsOf(source, key)?.rate ?? null, points: new Map(points) };
}

/** Returns the times at which any of the lines has a value, oldest first. */
export function timesOf(lines: readonly Line[]): readonly number[] {
  return [...new Set(lines.flatMap(({ points }) => [...points.keys()]))].sort((a, b) => a - b);
}

export function peakOf(lines: readonly Line[]): number {
  return Math.max(0, ...lines.flatMap(({ points }) => [...points.values()]));
}

function detailsOf(source: Counted, key: string): Details | undefined {
  return Reflect.get(source ?? {}, `${key}_details`);
}

function samplesOf(source: Counted, key: string): NonNullable<Details['samples']> {
  return [...(detailsOf(source, key)?.samples ?? [])].reverse();
}
