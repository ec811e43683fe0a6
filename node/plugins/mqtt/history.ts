/**
 * What a node remembers about MQTT clients for operators: why they left, and what was refused. It is only in memory, and
 * the clients with the oldest events are forgotten first. A client that stays connected costs nothing here.
 */
import { rowKey } from '../../../cluster/metadata/definitions.ts';
import type { MessageTime } from '../../../proto/base/time/clock.ts';

/** Enough for the last departure of about 15,000 clients. */
export const HISTORY_BYTES_MAX = 4 * 1024 * 1024;
/** Each kind has its own limit, so that a client that reconnects all the time keeps its other events. */
export const EVENTS_PER_KIND_MAX = 4;
const TEXT_LENGTH_MAX = 300;
/** The estimated size of an event without its texts, with its share of the table. */
const EVENT_BYTES = 200;

export interface ClientEvent {
  readonly kind: 'left' | 'taken-over' | 'refused-connect' | 'refused-subscription' | 'session-ended';
  /** In message time. */
  readonly atMs: number;
  readonly reason: string;
  /** The topic filter of a subscription, and otherwise the name of the connection, or ''. */
  readonly subject: string;
  /** The user of the connection that `subject` names, or null. */
  readonly user: string | null;
}

export class ClientHistory {
  /** Since the start of the node. */
  willCount = 0;
  takeoverCount = 0;
  private readonly time: MessageTime;
  private readonly bytesMax: number;
  /** By vhost and client id, in the order of their last events. */
  private readonly events = new Map<string, readonly ClientEvent[]>();
  private bytes = 0;

  constructor(time: MessageTime, bytesMax = HISTORY_BYTES_MAX) {
    this.time = time;
    this.bytesMax = bytesMax;
  }

  add(
    vhost: string,
    clientId: string,
    kind: ClientEvent['kind'],
    reason: string,
    subject = '',
    user: string | null = null,
  ): void {
    if (kind === 'taken-over') this.takeoverCount++;
    const key = rowKey(vhost, clientId);
    const known = this.take(key);
    const outdated = known.filter((event) => event.kind === kind).at(-EVENTS_PER_KIND_MAX);
    const added = { kind, atMs: this.time.nowMs(), reason: shortened(reason), subject: shortened(subject), user };
    const events = known.filter((event) => event !== outdated).concat(added);
    this.events.set(key, events);
    this.bytes += bytesOf(key, events);
    while (this.bytes > this.bytesMax) this.take(this.events.keys().next().value!);
  }

  /** Returns the events of a client, the oldest first. */
  of(vhost: string, clientId: string): readonly ClientEvent[] {
    return this.events.get(rowKey(vhost, clientId)) ?? [];
  }

  private take(key: string): readonly ClientEvent[] {
    const events = this.events.get(key) ?? [];
    if (this.events.delete(key)) this.bytes -= bytesOf(key, events);
    return events;
  }
}

/** Copies the beginning of a long text, because a slice would keep all of it in memory. */
function shortened(text: string): string {
  return text.length <= TEXT_LENGTH_MAX ? text : Buffer.from(`${text.slice(0, TEXT_LENGTH_MAX)}…`).toString();
}

function bytesOf(key: string, events: readonly ClientEvent[]): number {
  return events.reduce((sum, { reason, subject }) => sum + EVENT_BYTES + reason.length + subject.length, key.length);
}
