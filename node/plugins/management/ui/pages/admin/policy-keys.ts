/** The keys that the policy form offers as shortcuts. The server validates them. */
import type { Preset } from '../../components/arguments.tsx';

interface PolicyKey extends Preset {
  readonly label: string;
  /** `queues` means classic and quorum queues, and `all` includes streams. Keys of other types than apply-to are hidden. */
  readonly of: 'all' | 'stream' | 'queues' | 'classic' | 'quorum' | 'exchanges';
  readonly isForOperators: boolean;
}

const key = (
  of: PolicyKey['of'],
  name: string,
  label: string,
  type: Preset['type'],
  hint: string,
  isForOperators = false,
): PolicyKey => ({ of, name, label, type, hint, isForOperators });

/** Each of these is also a queue argument, with `x-`. */
export const WORK_KEYS: readonly PolicyKey[] = [
  key(
    'queues',
    'delivery-limit',
    'Delivery limit',
    'number',
    'redeliveries; -1 for none. Add a dead-letter exchange',
    true,
  ),
  key('queues', 'delayed-retry-type', 'Retry type', 'string', 'all, failed, returned, disabled', true),
  key('queues', 'delayed-retry-min', 'Retry min delay', 'number', 'milliseconds', true),
  key('queues', 'delayed-retry-max', 'Retry max delay', 'number', 'milliseconds', true),
  key('queues', 'delayed-retry-backoff', 'Retry back-off', 'string', 'linear, exponential', true),
  key('queues', 'delayed-retry-rejected', 'Retry rejected', 'boolean', 'also without requeue', true),
  key('queues', 'message-group-by', 'Group by', 'string', 'routing-key, header:NAME, correlation-id, group-id', true),
  key('queues', 'message-group-concurrency', 'Group concurrency', 'number', 'messages of one group at a time', true),
  key('queues', 'delivery-rate', 'Delivery rate', 'number', 'deliveries per period', true),
  key('queues', 'delivery-rate-period', 'Rate period', 'number', 'milliseconds; default 1000', true),
  key('queues', 'max-unacked', 'Max unacked', 'number', 'messages of all consumers', true),
];

const KEYS: readonly PolicyKey[] = [
  key('queues', 'max-length', 'Max length', 'number', 'ready messages', true),
  key('all', 'max-length-bytes', 'Max length bytes', 'number', 'bytes of ready messages', true),
  key('queues', 'overflow', 'Overflow behaviour', 'string', 'drop-head, reject-publish', true),
  key('queues', 'message-ttl', 'Message TTL', 'number', 'milliseconds', true),
  key('queues', 'expires', 'Auto expire', 'number', 'milliseconds without use', true),
  key('queues', 'dead-letter-exchange', 'Dead letter exchange', 'string', 'exchange'),
  key('queues', 'dead-letter-routing-key', 'Dead letter routing key', 'string', 'routing key'),
  key('queues', 'consumer-timeout', 'Consumer timeout', 'number', 'milliseconds'),
  ...WORK_KEYS,
  key('all', 'queue-leader-locator', 'Leader locator', 'string', 'client-local, balanced'),
  key('classic', 'ha-mode', 'HA mode', 'string', 'all, exactly, nodes', true),
  key('classic', 'ha-params', 'HA params', 'number', 'count, or list of nodes', true),
  key('classic', 'ha-sync-mode', 'HA sync mode', 'string', 'manual, automatic', true),
  key('classic', 'ha-min-in-sync', 'HA minimum in sync', 'number', 'replicas'),
  key('classic', 'ha-promote-on-failure', 'HA promotion on failure', 'string', 'when-synced, always'),
  key('quorum', 'dead-letter-strategy', 'Dead letter strategy', 'string', 'at-most-once, at-least-once'),
  key('quorum', 'target-group-size', 'Target group size', 'number', 'replicas', true),
  key('stream', 'max-age', 'Max age', 'string', 'such as 7D or 12h'),
  key('stream', 'stream-max-segment-size-bytes', 'Max segment size', 'number', 'bytes'),
  key('stream', 'stream-filter-size-bytes', 'Filter size', 'number', '16 to 255 bytes'),
  key('exchanges', 'alternate-exchange', 'Alternate exchange', 'string', 'exchange'),
];

const GROUPS: Readonly<Record<string, readonly PolicyKey['of'][]>> = {
  exchanges: ['exchanges'],
  queues: ['all', 'queues', 'classic', 'quorum', 'stream'],
  classic_queues: ['all', 'queues', 'classic'],
  quorum_queues: ['all', 'queues', 'quorum'],
  streams: ['all', 'stream'],
};

export function policyKeys(applyTo: string, isOperator: boolean): readonly Preset[] {
  return KEYS.filter(
    ({ of, isForOperators }) => (GROUPS[applyTo]?.includes(of) ?? true) && (isForOperators || !isOperator),
  );
}
