/**
 * The interface for the statistics of a cluster: counters and their rates, with RabbitMQ's names. Types only;
 * `node/admin/statistics/` implements them.
 *
 * Every node answers for the whole cluster. If a member does not answer, its
 * name is in `silentNodes` and the result has everything else.
 */

export interface CounterStatistics {
  /** The present value: a total since the node started, or a length or level. */
  readonly value: number;
  /** Change per second in the last sampling interval; 0 before there are two samples. */
  readonly rate: number;
  /**
   * The samples, newest first, with times in Unix ms. This field and the next two exist only if a history was
   * requested.
   */
  readonly samples?: readonly { readonly sample: number; readonly timestamp: number }[];
  /** Mean of the samples. */
  readonly avg?: number;
  /** Change per second between the oldest and the newest sample. */
  readonly avgRate?: number;
}

/** Counters by their RabbitMQ names, such as publish, deliver_get, messages_ready, recv_oct, mem_used. */
export type Counters = Readonly<Record<string, CounterStatistics>>;

/** A history from `ageSeconds` ago until the present, one sample every `incrementSeconds`. */
export interface SampleRange {
  readonly ageSeconds: number;
  readonly incrementSeconds: number;
}

/** Which counters get a history. Null: only the value and the rate. */
export interface History {
  /** `lengths_age`, `lengths_incr`: messages, messages_ready, messages_unacknowledged, messages_delayed. */
  readonly lengths: SampleRange | null;
  /** `msg_rates_age`, `msg_rates_incr`: everything in message_stats. */
  readonly messageRates: SampleRange | null;
  /** `data_rates_age`, `data_rates_incr`: recv_oct, send_oct, recv_cnt, send_cnt. */
  readonly dataRates: SampleRange | null;
  /** `node_stats_age`, `node_stats_incr`: counters of nodes, and churn. */
  readonly nodeStats: SampleRange | null;
}

/** The kinds of objects. Queues and exchanges are identified by `rowKey(vhost, name)`, and all others by their name. */
export type ObjectKind = 'queues' | 'exchanges' | 'connections' | 'channels' | 'vhosts';

export interface ObjectStatistics {
  /** The object's `message_stats`; null if it has none yet, and the response then has no such key. */
  readonly messageStats: Counters | null;
  /** Counters that are keys of the object itself: `messages`, `messages_ready`, `recv_oct`. */
  readonly counters: Counters;
}

export interface ObjectStatisticsResult {
  /** Omits objects that do not exist, and those whose node did not answer. */
  readonly byKey: ReadonlyMap<string, ObjectStatistics>;
  readonly silentNodes: readonly string[];
}

export interface TotalStatistics {
  /** Empty until the first message has been counted. */
  readonly messageStats: Counters;
  /** messages, messages_ready, messages_unacknowledged, messages_delayed, messages_in_streams. */
  readonly queueTotals: Counters;
  readonly objectTotals: {
    readonly connections: number;
    readonly channels: number;
    readonly exchanges: number;
    readonly queues: number;
    readonly consumers: number;
  };
  /** connection_created, connection_closed, channel_created, channel_closed, queue_declared, queue_created, queue_deleted. */
  readonly churnRates: Counters;
  readonly silentNodes: readonly string[];
}

export interface NodeStatistics {
  readonly name: string;
  readonly type: 'disc' | 'ram';
  readonly isRunning: boolean;
  readonly isDrained: boolean;
  /**
   * The fields of a running node in `GET /api/nodes`, except `counters`: os_pid, uptime, fd_total, mem_limit,
   * mem_alarm, run_queue, processors. Null if the node did not answer.
   */
  readonly facts: Readonly<Record<string, unknown>> | null;
  /** The fields that have `_details`: mem_used, disk_free, fd_used, sockets_used, proc_used, gc_num, io_* and churn. */
  readonly counters: Counters;
}

/** Bytes by RabbitMQ's names for `GET /api/nodes/:node/memory`, with `strategy` and `total`. */
export type MemoryBreakdown = Readonly<Record<string, unknown>>;

export interface StatisticsOperations {
  /** The setting `management.rates_mode`. With `none`, there are no message rates. */
  readonly ratesMode: 'basic' | 'detailed' | 'none';
  /** Ages in seconds that histories can have, for `sample_retention_policies` of the overview. */
  readonly retention: Readonly<Record<'global' | 'basic' | 'detailed', readonly number[]>>;
  objects(kind: ObjectKind, keys: readonly string[] | 'all', history: History | null): Promise<ObjectStatisticsResult>;
  /** @param vhosts limits the totals to these vhosts and leaves `churnRates` empty; null for the whole cluster */
  totals(vhosts: readonly string[] | null, history: History | null): Promise<TotalStatistics>;
  /** Drops all samples. @param node null for all members. @throws AdminRefusal no-node */
  reset(node: string | null): Promise<{ readonly silentNodes: readonly string[] }>;
  /** Returns all members in the order in which they joined, including those that are down. */
  nodes(history: History | null): Promise<readonly NodeStatistics[]>;
  /** Returns the memory use of a node, or null if it did not answer. @throws AdminRefusal no-node */
  memory(node: string): Promise<MemoryBreakdown | null>;
}
