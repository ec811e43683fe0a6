/**
 * The arguments and results of `HttpConsumers`, for the routes of the management API. They know no HTTP server.
 *
 * Each request for messages creates one consumer on the node that gets it. The consumer of an event stream ends with
 * its response. The consumer of a long poll ends when its messages are settled or have timed out.
 */
import type { Rights } from '../../access/access.ts';
import type { PayloadEncoding } from '../../admin/messages/content.ts';
import type { SettleOutcome } from '../../broker/queue/queue.ts';
import type { RequestTransport } from '../../http/route.ts';

/** The user of a request, and the queue in its path. */
export interface QueueAccess {
  readonly user: { readonly name: string; readonly tags: readonly string[]; readonly rights: Rights };
  readonly vhost: string;
  readonly queue: string;
}

export interface ConsumeRequest extends QueueAccess {
  readonly transport: RequestTransport;
  readonly userAgent: string;
  /** Maximum number of unacknowledged messages. Null for the default. */
  readonly countMax: number | null;
  /** Null for the default. */
  readonly ackTimeoutMs: number | null;
  readonly encoding: PayloadEncoding;
}

export type Outcome = keyof typeof SettleOutcome;

/** The result of settling tokens. A token that is in neither list was settled. */
export interface Settlement {
  /** Tokens that identify no unsettled delivery of this user and queue. */
  readonly gone: readonly string[];
  /** Tokens that a node did not confirm in time. They may have been settled. */
  readonly unconfirmed: readonly string[];
}
