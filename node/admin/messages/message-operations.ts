/**
 * The types of the operations on messages: publish and get without an AMQP connection, peek, and transfers (copy, move, delete).
 *
 * They work on every node for queues of the whole cluster, with the permissions of a user, and throw `Refusal` as a
 * session does. `MessageService` has them; it is loaded at the first call.
 */

import type { Properties } from '../../../proto/amqp091/properties.ts';
import type { QueueReply } from '../../broker/queue/queue.ts';
import type { Behaviour } from '../../broker/queue/settings/behaviour.ts';

export interface PublishRequest {
  readonly exchange: string;
  readonly routingKey: string;
  readonly properties: Partial<Properties>;
  readonly body: Buffer;
}

export type TakenMessage = Extract<QueueReply, { readonly type: 'got' }> & { readonly behaviour: Behaviour };

export interface TakenMessages {
  /** Empty after `finish`. */
  readonly messages: readonly TakenMessage[];
  /** Settles the messages. @returns false if they were already settled, or requeued because the caller was too slow */
  finish(outcome: 'accept' | 'requeue' | 'reject'): Promise<boolean>;
}

/** Selects the messages that meet all conditions. A condition that is null is ignored. */
export interface Selection {
  /** Message ids, as returned by a peek. */
  readonly ids: readonly string[] | null;
  readonly exchange: string | null;
  readonly routingKey: string | null;
  /** Values are compared as text. If the value is null, the header only has to exist. */
  readonly headers: readonly (readonly [name: string, value: string | null])[];
  /** Text that the body contains, in UTF-8. */
  readonly bodyText: string | null;
}

export const ALL_MESSAGES: Selection = { ids: null, exchange: null, routingKey: null, headers: [], bodyText: null };

/**
 * These conditions travel as headers whose names begin with a colon. A node that does not know them then selects nothing,
 * whereas it would ignore an unknown field and select everything.
 */
export const JOB_CONDITIONS = ['group', 'message_id', 'correlation_id'] as const;

export function jobConditions(given: (name: (typeof JOB_CONDITIONS)[number]) => unknown): Selection['headers'] {
  return JOB_CONDITIONS.flatMap((name) => {
    const value = given(name);
    return typeof value === 'string' ? [[`:${name}`, value] as const] : [];
  });
}

/** Parses `NAME` or `NAME=VALUE`. */
export function headerCondition(text: string): Selection['headers'][number] {
  const at = text.indexOf('=');
  return at < 0 ? [text, null] : [text.slice(0, at), text.slice(at + 1)];
}

export interface PeekRequest {
  readonly queue: string;
  readonly selection: Selection;
  /** Only for a stream: first, last, an offset, an age or a time. Ignored with a cursor. */
  readonly from: string | null;
  /** The number of selected messages to skip. Ignored with a cursor. */
  readonly offset: number;
  /** `next` of the previous page. */
  readonly cursor: string | null;
  readonly count: number;
  readonly bodyBytesMax: number;
}

export interface PeekPage {
  readonly messages: readonly PeekedMessage[];
  /** Null at the end of the queue. */
  readonly next: string | null;
}

/** A message, in the form that its leader sends as JSON. */
export interface PeekedMessage {
  readonly id: string;
  /** Only in a stream. */
  readonly offset?: number;
  readonly exchange: string;
  readonly routingKey: string;
  /** The keys of CC and BCC, if there are any. Users do not get them, because BCC is hidden. */
  readonly extraRoutingKeys?: readonly string[];
  readonly isRedelivered: boolean;
  readonly deliveryCount: number;
  /** Null unless the message waits for its retry or is scheduled. A stream omits these three fields. */
  readonly dueAtMs?: number | null;
  readonly isScheduled?: boolean;
  readonly isBlocked?: boolean;
  /** Only for an unacknowledged message. It has no consumer if basic.get has taken it. */
  readonly holder?: {
    readonly consumer_tag: string | null;
    readonly connection: string | null;
    readonly held_ms: number;
  };
  /** True if the delivery mode is persistent, or if the message is in a quorum queue. */
  readonly isPersistent: boolean;
  readonly arrivedAtMs: number;
  readonly propertiesBase64: string;
  /** Only for a message of AMQP 1.0. */
  readonly sectionsBase64?: string;
  readonly bodyBytes: number;
  /** May be only the beginning of the body. */
  readonly bodyBase64: string;
}

export type Target =
  | { readonly type: 'queue'; readonly name: string }
  /** If the routing key is null, each message keeps its own. */
  | { readonly type: 'exchange'; readonly name: string; readonly routingKey: string | null }
  /** The queue from which each message was last dead-lettered. */
  | { readonly type: 'origin' };

export const TRANSFER_ACTIONS = ['copy', 'move', 'delete'] as const;
export type TransferAction = (typeof TRANSFER_ACTIONS)[number];

export interface TransferRequest {
  readonly action: TransferAction;
  readonly queue: string;
  readonly selection: Selection;
  /** Null for `delete`. */
  readonly target: Target | null;
  readonly countMax: number | null;
  readonly ratePerSecond: number | null;
  /** `until` of a dry run. Messages that have arrived since then are left alone. */
  readonly until: string | null;
  /** Chosen by the client. A request that repeats it gets the status of the first one. */
  readonly requestId: string | null;
  /** Only counts the messages. */
  readonly isDryRun: boolean;
}
