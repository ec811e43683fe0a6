/**
 * The table of all queue arguments and policy keys. Validation, the forms of the web UI and
 * docs/reference/queue-arguments.md are derived from it. After a new row, the type checker asks for its checks.
 *
 * The web UI imports this file, so it must import nothing.
 */

export type OptionSubject = 'classic' | 'quorum' | 'stream' | 'exchange';
/** A declaration, with `x-` before the key; a policy; an operator policy. */
export type OptionSource = 'argument' | 'policy' | 'operator';

export interface QueueOption {
  readonly kind: 'number' | 'milliseconds' | 'string' | 'boolean';
  /** What the option is for. Queues of other types refuse the argument. */
  readonly of: readonly OptionSubject[];
  readonly setBy: readonly OptionSource[];
  /** The button in the forms of the web UI, or null for none. `of` replaces the subjects for which it is offered. */
  readonly form: { readonly label: string; readonly hint: string; readonly of?: readonly OptionSubject[] } | null;
  /** Markdown for the reference. Null if `ineffective-settings.ts` says why the option never has an effect. */
  readonly meaning: string | null;
}

const QUEUES = ['classic', 'quorum'] as const;
const ALL = [...QUEUES, 'stream'] as const;
const ANYWHERE = ['argument', 'policy', 'operator'] as const;

/** In the order of the reference and of the forms. */
const OPTIONS = {
  'queue-type': {
    kind: 'string',
    of: ALL,
    setBy: ['argument'],
    form: null,
    meaning: '`classic`, `quorum` or `stream`',
  },
  expires: {
    kind: 'milliseconds',
    of: QUEUES,
    setBy: ANYWHERE,
    form: { label: 'Auto expire', hint: 'milliseconds without use' },
    meaning: 'Deletes the queue after this time without use',
  },
  'max-length': {
    kind: 'number',
    of: QUEUES,
    setBy: ANYWHERE,
    form: { label: 'Max length', hint: 'ready messages' },
    meaning: '[Limit](../getting-started/queues.md#length-limits) for the number of waiting messages',
  },
  'max-length-bytes': {
    kind: 'number',
    of: ALL,
    setBy: ANYWHERE,
    form: { label: 'Max length bytes', hint: 'bytes of ready messages' },
    meaning: 'Limit for the size of their bodies. A stream deletes its oldest messages above this size',
  },
  overflow: {
    kind: 'string',
    of: QUEUES,
    setBy: ANYWHERE,
    form: { label: 'Overflow behaviour', hint: 'drop-head, reject-publish' },
    meaning: 'What a full queue does: `drop-head` (default), `reject-publish` or `reject-publish-dlx`',
  },
  'max-priority': {
    kind: 'number',
    of: ['classic'],
    setBy: ['argument'],
    form: { label: 'Maximum priority', hint: '1 to 255' },
    meaning: 'The highest [priority](../getting-started/queues.md#priorities), up to 255. A value of 0 works like 1',
  },
  'single-active-consumer': {
    kind: 'boolean',
    of: QUEUES,
    setBy: ['argument'],
    form: { label: 'Single active consumer', hint: 'true or false' },
    meaning: 'If `true`, only one consumer at a time gets messages',
  },
  'consumer-timeout': {
    kind: 'milliseconds',
    of: QUEUES,
    setBy: ['argument', 'policy'],
    form: { label: 'Consumer timeout', hint: 'milliseconds' },
    meaning: 'Time in which a consumer must acknowledge a delivery. There is none by default',
  },
  'message-ttl': {
    kind: 'milliseconds',
    of: QUEUES,
    setBy: ANYWHERE,
    form: { label: 'Message TTL', hint: 'milliseconds' },
    meaning: '[Time](../getting-started/dead-letters.md#time-to-live) after which a waiting message expires',
  },
  'dead-letter-exchange': {
    kind: 'string',
    of: QUEUES,
    setBy: ['argument', 'policy'],
    form: { label: 'Dead letter exchange', hint: 'exchange' },
    meaning: 'The exchange that gets [dead letters](../getting-started/dead-letters.md)',
  },
  'dead-letter-routing-key': {
    kind: 'string',
    of: QUEUES,
    setBy: ['argument', 'policy'],
    form: { label: 'Dead letter routing key', hint: 'routing key' },
    meaning: 'Replaces the routing key of dead letters',
  },
  'dead-letter-strategy': {
    kind: 'string',
    of: ['quorum'],
    setBy: ['argument', 'policy'],
    form: { label: 'Dead letter strategy', hint: 'at-most-once, at-least-once' },
    meaning:
      '`at-least-once` keeps a dead letter until a queue has it, and `at-most-once` drops it. By default, it [waits while there is room](../getting-started/dead-letters.md#when-a-dead-letter-waits)',
  },
  'delivery-limit': {
    kind: 'number',
    of: ['quorum'],
    setBy: ANYWHERE,
    form: { label: 'Delivery limit', hint: 'redeliveries; -1 for none. Add a dead-letter exchange', of: QUEUES },
    meaning:
      'How often a message may be requeued, or -1 for no limit. Classic queues use it only with retries or groups',
  },
  'delayed-retry-type': {
    kind: 'string',
    of: QUEUES,
    setBy: ANYWHERE,
    form: { label: 'Retry type', hint: 'all, failed, returned, disabled' },
    meaning:
      'Which [requeues wait](../getting-started/work-queues.md#retry-with-back-off): `all`, `failed`, `returned` (those that are not failures) or `disabled` (default)',
  },
  'delayed-retry-min': {
    kind: 'milliseconds',
    of: QUEUES,
    setBy: ANYWHERE,
    form: { label: 'Retry min delay', hint: 'milliseconds' },
    meaning: 'The first delay. Retries require it',
  },
  'delayed-retry-max': {
    kind: 'milliseconds',
    of: QUEUES,
    setBy: ANYWHERE,
    form: { label: 'Retry max delay', hint: 'milliseconds' },
    meaning: 'The longest delay. Without it, the delay does not grow',
  },
  'delayed-retry-backoff': {
    kind: 'string',
    of: QUEUES,
    setBy: ANYWHERE,
    form: { label: 'Retry back-off', hint: 'linear, exponential' },
    meaning:
      '`linear` (default) multiplies the first delay by the number of failures. `exponential` doubles the delay with each requeue, and adds up to 20 % at random',
  },
  'delayed-retry-rejected': {
    kind: 'boolean',
    of: QUEUES,
    setBy: ANYWHERE,
    form: { label: 'Retry rejected', hint: 'also without requeue' },
    meaning:
      'With `true`, a reject without requeue is retried too, until `delivery-limit`. Without a limit, it is retried for ever',
  },
  'message-group-by': {
    kind: 'string',
    of: QUEUES,
    setBy: ANYWHERE,
    form: { label: 'Group by', hint: 'routing-key, header:NAME, correlation-id, group-id' },
    meaning:
      'The key of a [group](../getting-started/work-queues.md#order-per-key): `routing-key`, `header:NAME`, `correlation-id` or `group-id`',
  },
  'message-group-concurrency': {
    kind: 'number',
    of: QUEUES,
    setBy: ANYWHERE,
    form: { label: 'Group concurrency', hint: 'messages of one group at a time' },
    meaning: 'How many messages of one group may be in progress. The default is 1, or no limit in a fair queue',
  },
  'message-group-max-length': {
    kind: 'number',
    of: QUEUES,
    setBy: ANYWHERE,
    form: { label: 'Group max length', hint: 'waiting messages of one group' },
    meaning: 'A group with this many waiting messages gets a nack for further ones',
  },
  'message-group-order': {
    kind: 'string',
    of: QUEUES,
    setBy: ANYWHERE,
    form: { label: 'Group order', hint: 'oldest, fair' },
    meaning: '`oldest` (default), or `fair`: the groups [take turns](../getting-started/work-queues.md#fair-queues)',
  },
  'message-group-rate': {
    kind: 'number',
    of: QUEUES,
    setBy: ANYWHERE,
    form: { label: 'Group rate', hint: 'deliveries of one group per period' },
    meaning: 'Limit for the deliveries of each group in each period',
  },
  'delivery-rate': {
    kind: 'number',
    of: QUEUES,
    setBy: ANYWHERE,
    form: { label: 'Delivery rate', hint: 'deliveries per period' },
    meaning: 'Limit for the deliveries in each period',
  },
  'delivery-rate-period': {
    kind: 'milliseconds',
    of: QUEUES,
    setBy: ANYWHERE,
    form: { label: 'Rate period', hint: 'milliseconds; default 1000' },
    meaning: 'The period of both rates. The default is 1000',
  },
  'max-unacked': {
    kind: 'number',
    of: QUEUES,
    setBy: ANYWHERE,
    form: { label: 'Max unacked', hint: 'messages of all consumers' },
    meaning: 'Limit for the unacknowledged messages of all consumers together',
  },
  'message-deduplication': {
    kind: 'boolean',
    of: QUEUES,
    setBy: ['argument', 'policy'],
    form: { label: 'Deduplication', hint: 'true or false' },
    meaning:
      'With `true`, the queue holds [one message](../getting-started/work-queues.md#one-job-per-key) for each value of the header `x-deduplication-header`',
  },
  'x-message-deduplication': {
    kind: 'boolean',
    of: QUEUES,
    setBy: ['policy'],
    form: null,
    meaning: "The name of that policy key in RabbitMQ's plugin",
  },
  'ha-mode': {
    kind: 'string',
    of: ['classic'],
    setBy: ['policy', 'operator'],
    form: { label: 'HA mode', hint: 'all, exactly, nodes' },
    meaning: 'Gives a classic queue [replicas](../operating/replicated-queues.md): `all`, `exactly` or `nodes`',
  },
  'ha-params': {
    kind: 'number',
    of: ['classic'],
    setBy: ['policy', 'operator'],
    form: { label: 'HA params', hint: 'count, or list of nodes' },
    meaning: 'The number of replicas for `exactly`, or the list of names for `nodes`',
  },
  'ha-min-in-sync': {
    kind: 'number',
    of: ['classic'],
    setBy: ['policy'],
    form: { label: 'HA minimum in sync', hint: 'replicas' },
    meaning: 'How many complete replicas a confirm needs',
  },
  'ha-sync-mode': {
    kind: 'string',
    of: ['classic'],
    setBy: ['policy', 'operator'],
    form: { label: 'HA sync mode', hint: 'manual, automatic' },
    meaning: '`automatic` (default), or `manual` if a new replica should wait for `sync_queue`',
  },
  'ha-sync-batch-size': {
    kind: 'number',
    of: ['classic'],
    setBy: ['policy'],
    form: null,
    meaning: 'How many messages a new replica fetches in one request',
  },
  'ha-promote-on-failure': {
    kind: 'string',
    of: ['classic'],
    setBy: ['policy'],
    form: { label: 'HA promotion on failure', hint: 'when-synced, always' },
    meaning: '`when-synced` (default), or `always` to allow a leader that lacks messages',
  },
  'ha-promote-on-shutdown': {
    kind: 'string',
    of: ['classic'],
    setBy: ['policy'],
    form: null,
    meaning: '`always` has no effect: a node that stops hands its queues only to replicas in sync',
  },
  'quorum-initial-group-size': {
    kind: 'number',
    of: ['quorum'],
    setBy: ['argument'],
    form: { label: 'Initial cluster size', hint: 'replicas' },
    meaning: 'The number of replicas of a quorum queue. The default is 3',
  },
  'target-group-size': {
    kind: 'number',
    of: ['quorum'],
    setBy: ['policy', 'operator'],
    form: { label: 'Target group size', hint: 'replicas' },
    meaning: 'Raises that number',
  },
  'queue-leader-locator': {
    kind: 'string',
    of: ALL,
    setBy: ['argument', 'policy'],
    form: { label: 'Leader locator', hint: 'client-local, balanced' },
    meaning: 'Where the leader of a new queue goes: `client-local` or `balanced`',
  },
  'queue-master-locator': {
    kind: 'string',
    of: ['classic'],
    setBy: ANYWHERE,
    form: null,
    meaning: 'An older name of `queue-leader-locator`',
  },
  'initial-cluster-size': {
    kind: 'number',
    of: ['stream'],
    setBy: ['argument', 'policy'],
    form: { label: 'Initial cluster size', hint: 'replicas' },
    meaning: 'The number of replicas of a stream. By default, every disc node has one',
  },
  'max-age': {
    kind: 'string',
    of: ['stream'],
    setBy: ['argument', 'policy'],
    form: { label: 'Max age', hint: 'such as 7D or 12h' },
    meaning: 'A [stream](../getting-started/streams.md#retention) deletes messages above this age, such as `7D`',
  },
  'stream-max-segment-size-bytes': {
    kind: 'number',
    of: ['stream'],
    setBy: ['argument', 'policy'],
    form: { label: 'Max segment size', hint: 'bytes' },
    meaning: 'The size at which a stream begins a new file, from 4 KiB to 32 MiB (default)',
  },
  'stream-filter-size-bytes': {
    kind: 'number',
    of: ['stream'],
    setBy: ['argument', 'policy'],
    form: { label: 'Filter size', hint: '16 to 255 bytes' },
    meaning: 'The size of the filter in each chunk of a stream, from 16 (default) to 255',
  },
  'stream-initial-offset': {
    kind: 'number',
    of: ['stream'],
    setBy: ['argument'],
    form: null,
    meaning: 'The offset of the first message, from 0 (default) to 2^47',
  },
  'alternate-exchange': {
    kind: 'string',
    of: ['exchange'],
    setBy: ['policy'],
    form: { label: 'Alternate exchange', hint: 'exchange' },
    meaning: 'For exchanges: the exchange that gets the messages which match no binding',
  },
  'max-in-memory-length': { kind: 'number', of: ['quorum'], setBy: ANYWHERE, form: null, meaning: null },
  'max-in-memory-bytes': { kind: 'number', of: ['quorum'], setBy: ANYWHERE, form: null, meaning: null },
  'queue-mode': { kind: 'string', of: ['classic'], setBy: ['argument', 'policy'], form: null, meaning: null },
  'queue-version': { kind: 'number', of: ['classic'], setBy: ANYWHERE, form: null, meaning: null },
  'consumer-disconnected-timeout': { kind: 'milliseconds', of: QUEUES, setBy: ['policy'], form: null, meaning: null },
} as const satisfies Readonly<Record<string, QueueOption>>;

export type OptionKey = keyof typeof OPTIONS;
/** The keys that a source can set. */
export type KeySetBy<Source extends OptionSource> = {
  [Key in OptionKey]: Source extends (typeof OPTIONS)[Key]['setBy'][number] ? Key : never;
}[OptionKey];

export const QUEUE_OPTIONS: ReadonlyMap<string, QueueOption> = new Map(Object.entries(OPTIONS));

export function keysSetBy(source: OptionSource): string[] {
  return [...QUEUE_OPTIONS].filter(([, { setBy }]) => setBy.includes(source)).map(([key]) => key);
}
