/**
 * Declares the settings of limits and alarms. The defaults are those of RabbitMQ 3.13, unless a `doc` text
 * says otherwise.
 */
import { family, type Setting, scalar } from '../setting.ts';
import { boolean, byteSize, fraction, integer } from '../values.ts';

/** A limit in bytes, or as a share of a size that is measured later. */
export type Watermark =
  { readonly type: 'relative'; readonly fraction: number } | { readonly type: 'absolute'; readonly bytes: number };

const memoryDefault: Watermark = { type: 'relative', fraction: 0.4 };
const diskDefault: Watermark = { type: 'absolute', bytes: 50_000_000 };
export const memoryFraction = fraction(0, 1);
export const diskFraction = fraction(0, 1000);

export function countLimit(key: string, doc: string): Setting<number> {
  const type = {
    expected: 'an integer from 0, or infinity',
    parse: (text: string) => (text === 'infinity' ? Infinity : integer(0, Number.MAX_SAFE_INTEGER).parse(text)),
  };
  return scalar({ key, type, default: Infinity, defaultText: 'infinity', doc });
}

function typeSwitch(key: string, what: string): Setting<boolean> {
  return scalar({ key, type: boolean, default: true, doc: `Whether new ${what} can be declared through this node.` });
}

export const limitSettings = {
  nodeChannelsMax: countLimit(
    'channel_max_per_node',
    'Maximum number of channels on this node; 0 means no limit. A connection that opens another one is closed with 530.',
  ),
  channelConsumersMax: countLimit(
    'consumer_max_per_channel',
    'Maximum number of consumers on one channel. A connection that starts another one is closed with 530.',
  ),
  defaultPrefetch: scalar({
    key: 'warren.default_consumer_prefetch',
    type: integer(0, 65535),
    default: 0,
    doc: 'Prefetch of each AMQP consumer whose channel has not set one; 0 means no limit. In a classic file: `{default_consumer_prefetch, {false, 250}}`.',
  }),
  vhostsMax: countLimit(
    'vhost_max',
    'Maximum number of vhosts that operators can create through this node. `load_definitions` is not limited.',
  ),
  queuesMax: countLimit(
    'cluster_queue_limit',
    'Number of queues in the cluster at which this node refuses to declare more, with 406. `load_definitions` is not limited.',
  ),
  exchangesMax: countLimit('cluster_exchange_limit', 'The same for exchanges. The seven of each vhost count too.'),
  allowsClassicQueues: typeSwitch('queue_types.classic.enabled', 'classic queues, including exclusive ones,'),
  allowsQuorumQueues: typeSwitch('queue_types.quorum.enabled', 'quorum queues'),
  allowsStreams: typeSwitch('queue_types.stream.enabled', 'streams'),
  allowsLocalRandom: typeSwitch('exchange_types.local_random.enabled', 'exchanges of the type `x-local-random`'),
  maxMessageBytes: scalar({
    key: 'max_message_size',
    type: { ...byteSize, parse: (text) => limited(byteSize.parse(text), 512 * 1024 * 1024) },
    default: 134_217_728,
    defaultText: '128 MiB',
    doc: 'Largest message body, at most 512 MiB. Publishing a larger one closes the channel with 406.',
  }),
  memoryWatermark: family<Watermark>({
    key: 'vm_memory_high_watermark.*',
    prefix: 'vm_memory_high_watermark',
    suffixes: ['relative', 'absolute'],
    empty: memoryDefault,
    default: memoryDefault,
    defaultText: 'relative = 0.4',
    expected: '`.relative`: a number from 0 to 1; `.absolute`: a size (2GB)',
    environment: 'RABBITMQ_VM_MEMORY_HIGH_WATERMARK',
    doc: "Memory that the process may use. Above it, the node blocks publishers until memory is free again. `vm_memory_high_watermark.relative` is a fraction of the memory of the machine or container. Publishers are also blocked when V8's heap is at 80 % of its own limit.",
    add: (_value, suffix, text) => watermark(suffix, text, memoryFraction.parse(text)),
  }),
  diskFreeLimit: family<Watermark>({
    key: 'disk_free_limit.*',
    prefix: 'disk_free_limit',
    suffixes: ['relative', 'absolute'],
    empty: diskDefault,
    default: diskDefault,
    defaultText: 'absolute = 272 MiB',
    expected: "`.absolute`: a size (1GB); `.relative`: a multiple of the machine's memory (1.5)",
    doc: 'Free space that the disk of the data directory must have. Below it, the [disk alarm](../operating/alarms.md#alarms) blocks the publishers to large queues, and below half of it all publishers. The default is what the storage engine may need to finish its work. A lower value is accepted, with a warning in the log.',
    add: (_value, suffix, text) => watermark(suffix, text, diskFraction.parse(text)),
  }),
  unfinishedContentBytes: scalar({
    key: 'warren.unfinished_content_bytes',
    type: byteSize,
    default: 0,
    defaultText: 'what the queues leave of the shared memory',
    doc: 'Memory for open transactions, unread direct replies and partly received messages, for all connections together. Messages that do not fit go to temporary files, and the publishers of direct replies are paused. Above it, the node closes the connection or transactional channel that has most, in the vhost that has most. A value below `max_message_size` counts as that. 0 selects the default.',
  }),
  consumerTimeoutMs: scalar({
    key: 'consumer_timeout',
    type: {
      expected: 'an integer from 1000 to 2147483647, 0 or undefined for never',
      parse: (text) => (text === 'undefined' || text === '0' ? 0 : integer(1000, 2_147_483_647).parse(text)),
    },
    default: 0,
    unit: 'milliseconds',
    doc: 'Longest time that a consumer may keep a delivery without acknowledging it. After that, the node closes its channel with 406 and requeues its messages. Off by default, unlike in RabbitMQ. From `quorum_queue_behaviour` 4.3 on, it spares classic queues. The queue argument `x-consumer-timeout` and the policy key `consumer-timeout` override this value.',
  }),
  queueWindowBytes: scalar({
    key: 'warren.queue_window_bytes',
    type: byteSize,
    default: 8 * 1024 * 1024,
    defaultText: '8 MiB',
    doc: "Memory for the contents of one queue's new messages, and as much again for its other ones. Above it, messages are kept on disk only. All queues together use at most 15 % of the memory limit, or two such windows.",
  }),
  queueUnwrittenBytes: scalar({
    key: 'warren.queue_unwritten_bytes',
    type: byteSize,
    default: 2 * 1024 * 1024,
    defaultText: '2 MiB',
    doc: 'Amount of data of one queue that may wait to be written to disk. Above it, clients that publish to this queue are paused until half of it is written.',
  }),
};

function limited(bytes: number | null, max: number): number | null {
  return bytes !== null && bytes > 0 && bytes <= max ? bytes : null;
}

function watermark(suffix: string, text: string, share: number | null): Watermark | null {
  if (suffix === 'relative') return share === null ? null : { type: 'relative', fraction: share };
  const bytes = byteSize.parse(text);
  return bytes === null ? null : { type: 'absolute', bytes };
}
