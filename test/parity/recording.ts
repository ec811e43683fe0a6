/**
 * The text form of recorded outcomes. Each event has a heading with its number of runs, and a line for each queue with
 * the measures that are not 0. Each value is the worst of all runs.
 *
 *     [kill] 3 runs
 *     quorum@1.durable.plain.persistent@3.none confirmWait=1
 */
import { MEASURES, type Measure, NOTHING, type Outcome } from './ledger.ts';

/** Outcomes by the name of their queue. */
export type Outcomes = Readonly<Record<string, Outcome>>;

export interface EventRecord {
  readonly runs: number;
  readonly outcomes: Outcomes;
}

/** Records by the name of their event. */
export type Recording = Readonly<Record<string, EventRecord>>;

/**
 * Returns the record with one more run.
 * @throws Error if the run has other queues, because the number of runs would be wrong for them
 */
export function withRun(record: EventRecord | undefined, run: Outcomes): EventRecord {
  if (record === undefined) return { runs: 1, outcomes: run };
  if (Object.keys(record.outcomes).join() !== Object.keys(run).join()) {
    throw new Error('the recording has other queues: record it anew, without --merge');
  }
  const worstOf = (one: Outcome, other: Outcome): Outcome =>
    Object.fromEntries(MEASURES.map((measure) => [measure, Math.max(one[measure], other[measure])])) as Outcome;
  const entries = Object.entries(run).map(([queue, outcome]) => [queue, worstOf(outcome, record.outcomes[queue]!)]);
  return { runs: record.runs + 1, outcomes: Object.fromEntries(entries) };
}

export function formatRecording(recording: Recording): string {
  const lineOf = ([queue, outcome]: [string, Outcome]): string =>
    [queue, ...MEASURES.filter((measure) => outcome[measure] > 0).map((key) => `${key}=${outcome[key]}`)].join(' ');
  return Object.entries(recording)
    .sort(([one], [other]) => (one < other ? -1 : 1))
    .map(([event, { runs, outcomes }]) => [`[${event}] ${runs} runs`, ...Object.entries(outcomes).map(lineOf), ''])
    .map((lines) => lines.join('\n'))
    .join('\n');
}

/**
 * Lines that begin with `#` are comments.
 * @throws Error for a line that is not valid
 */
export function parseRecording(text: string): Recording {
  const recording: Record<string, EventRecord> = {};
  let outcomes: Record<string, Outcome> | null = null;
  for (const line of text.split('\n').filter((one) => one !== '' && !one.startsWith('#'))) {
    const heading = /^\[(.+)\] (\d+) runs$/.exec(line);
    if (heading !== null) {
      outcomes = {};
      recording[heading[1]!] = { runs: Number(heading[2]), outcomes };
      continue;
    }
    const [queue, ...words] = line.split(' ');
    const values = words.map((word) => word.split('=')).map(([key, value]) => [key as Measure, Number(value)] as const);
    if (outcomes === null || values.some(([key, value]) => !MEASURES.includes(key) || !(value >= 0))) {
      throw new Error(`invalid line in the recording: ${line}`);
    }
    outcomes[queue!] = { ...NOTHING, ...Object.fromEntries(values) };
  }
  return recording;
}
