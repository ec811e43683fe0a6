/** Responses about queues. Counts are missing while the leader is down or statistics are disabled. */
import type { Consumer } from '../clients/types.ts';

export interface QueueName {
  readonly vhost: string;
  readonly name: string;
}

export type RateName = 'publish' | 'deliver_get' | 'redeliver' | 'ack';

export type FigureName =
  | `${'messages' | 'message_bytes'}${'' | '_ready' | '_unacknowledged' | '_delayed' | '_ram' | '_persistent' | '_paged_out'}`
  | 'messages_scheduled'
  | 'messages_blocked'
  | 'messages_dlx'
  | 'total_dead_letters_lost'
  | 'messages_ready_returned'
  | 'message_groups'
  | 'next_delayed_at'
  | 'consumers'
  | 'consumer_capacity'
  | 'oldest_ready_ms'
  | 'first_offset'
  | 'committed_offset'
  | 'first_timestamp'
  | 'segments'
  | 'disk_bytes';

export interface Queue extends QueueName, Readonly<Partial<Record<FigureName, number>>> {
  readonly type: 'classic' | 'quorum' | 'stream';
  readonly node: string;
  readonly state: string;
  readonly condition?: string;
  readonly paused?: boolean;
  readonly held_by?: string;
  readonly durable: boolean;
  readonly auto_delete: boolean;
  readonly exclusive: boolean;
  readonly arguments: Readonly<Record<string, unknown>>;
  readonly policy?: string | null;
  readonly operator_policy?: string | null;
  readonly replicas?: readonly Replica[];
  readonly message_stats?: Readonly<Partial<Record<`${RateName}_details`, { readonly rate: number }>>>;
}

export interface QueueDetails extends Queue {
  readonly consumer_details?: readonly Consumer[];
  readonly owner_pid_details?: { readonly name: string };
  readonly drops?: { readonly duplicate?: number } | null;
  readonly messages_by_priority?: Readonly<Record<string, number>>;
  readonly idle_since?: string;
  readonly effective_policy_definition?: Readonly<Record<string, unknown>>;
  readonly effective_settings?: readonly Setting[];
  readonly sync_stopped?: boolean;
  readonly members?: readonly string[];
  readonly online?: readonly string[];
  readonly slave_nodes?: readonly string[];
  readonly synchronised_slave_nodes?: readonly string[];
}

export interface MessageGroup {
  readonly key: string | null;
  readonly waiting: number;
  readonly running: number;
  readonly oldest_ms: number | null;
  /** Absent if the leader runs an older release. */
  readonly settings?:
    | (Partial<Record<'rate' | 'concurrency' | 'max-length', number>> & { readonly paused?: true })
    | null;
}

export interface Replica {
  readonly node: string;
  readonly leader: boolean;
  readonly running: boolean;
  readonly in_sync: boolean;
  readonly progress: number | null;
  readonly lag: number | null;
}

export interface SourcedValue {
  readonly value: unknown;
  readonly source: 'declared' | 'policy' | 'operator_policy';
  readonly policy: string | null;
}

export interface Setting extends SourcedValue {
  readonly name: string;
  readonly overridden: readonly SourcedValue[];
  readonly no_effect?: string;
}
