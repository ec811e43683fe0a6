/**
 * Defines the columns in the samples of each kind of object, and maps them to the counters that operators see. The
 * counters have RabbitMQ's names.
 *
 * Source: responses of RabbitMQ 3.13.7.
 */
import type { History } from './operations.ts';

/**
 * Where operators see a counter: `own` counters are keys of the object itself, `hidden` ones are not shown, the others
 * are in its `message_stats`. A group of `message_stats` is shown if one of its counters is not 0.
 */
export type CounterGroup = 'own' | 'publishing' | 'delivering' | 'disk' | 'hidden';

export interface CounterSpec {
  readonly name: string;
  /** The counter is the sum of these columns. */
  readonly columns: readonly number[];
  readonly group: CounterGroup;
  readonly range: keyof History;
}

export interface Layout {
  /** Names of the columns. Nodes of other releases may have others. */
  readonly columns: readonly string[];
  readonly specs: readonly CounterSpec[];
  /** The columns that each kind of history shows. */
  readonly ranges: Readonly<Record<keyof History, readonly number[]>>;
}

const publishing = ['publish', 'confirm', 'return_unroutable', 'drop_unroutable'] as const;
const delivering = ['deliver', 'deliver_no_ack', 'get', 'get_no_ack', 'get_empty', 'redeliver', 'ack'] as const;
const disk = ['disk_reads', 'disk_writes'] as const;
const lengths = ['messages_ready', 'messages_unacknowledged', 'messages_delayed'] as const;
const data = ['recv_oct', 'send_oct', 'recv_cnt', 'send_cnt'] as const;
const levels = ['mem_used', 'disk_free', 'fd_used', 'sockets_used', 'proc_used'] as const;
const runtime = ['gc_num', 'context_switches'] as const;
export const churnNames = [
  'connection_created',
  'connection_closed',
  'channel_created',
  'channel_closed',
  'queue_declared',
  'queue_created',
  'queue_deleted',
] as const;

/** Counters that are the sum of others. */
const sums: Readonly<Record<string, readonly string[]>> = {
  deliver_get: ['deliver', 'deliver_no_ack', 'get', 'get_no_ack'],
  messages: lengths,
};

/** Returns a layout with one column per name, in this order. */
function layout(...columns: readonly (readonly [CounterGroup, keyof History, readonly string[]])[]): Layout {
  const singles = columns.flatMap(([group, range, names]) => names.map((name) => ({ name, group, range })));
  const specs: CounterSpec[] = singles.map((single, index) => ({ ...single, columns: [index] }));
  for (const [name, parts] of Object.entries(sums)) {
    const own = specs.filter((spec) => parts.includes(spec.name));
    if (own.length !== parts.length) continue;
    specs.push({ name, group: own[0]!.group, range: own[0]!.range, columns: own.flatMap((spec) => spec.columns) });
  }
  const shown = specs.filter(({ group }) => group !== 'hidden');
  const columnsOf = (range: keyof History): readonly number[] => [
    ...new Set(shown.filter((spec) => spec.range === range).flatMap((spec) => spec.columns)),
  ];
  return {
    columns: singles.map(({ name }) => name),
    specs: shown,
    ranges: {
      lengths: columnsOf('lengths'),
      messageRates: columnsOf('messageRates'),
      dataRates: columnsOf('dataRates'),
      nodeStats: columnsOf('nodeStats'),
    },
  };
}

export const layouts = {
  queues: layout(
    ['publishing', 'messageRates', ['publish']],
    ['delivering', 'messageRates', delivering],
    ['hidden', 'messageRates', disk],
    ['own', 'lengths', lengths],
  ),
  exchanges: layout(['publishing', 'messageRates', ['publish_in', 'publish_out']]),
  connections: layout(['own', 'dataRates', data]),
  channels: layout(['publishing', 'messageRates', publishing], ['delivering', 'messageRates', delivering]),
  vhosts: layout(
    ['publishing', 'messageRates', publishing],
    ['delivering', 'messageRates', delivering],
    ['disk', 'messageRates', disk],
    ['own', 'lengths', lengths],
    ['own', 'lengths', ['messages_in_streams']], // as in RabbitMQ, `messages_ready` includes them
    ['own', 'dataRates', data],
    ['hidden', 'lengths', ['connections', 'channels', 'consumers']],
  ),
  nodes: layout(['own', 'nodeStats', levels], ['own', 'nodeStats', runtime], ['own', 'nodeStats', churnNames]),
} as const satisfies Readonly<Record<string, Layout>>;

export type LayoutName = keyof typeof layouts;

/** Returns the index of a column. The layout must have that column. */
export function columnOf(name: LayoutName, column: string): number {
  return layouts[name].columns.indexOf(column);
}
