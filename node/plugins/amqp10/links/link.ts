/**
 * What all links have in common. "Incoming" and "outgoing" are seen from the broker.
 *
 *   Link ─┬─ IncomingLink ─── PublishingLink, RequestLink
 *         └─ OutgoingLink ─┬─ ConsumingLink
 *                          └─ LocalLink ─── ReplyLink, ResponseLink
 *
 * Source: AMQP 1.0, 2.6.
 */
import { type Composite, composite } from '../../../../proto/amqp10/composites.ts';
import type { Flow, Transfer } from '../../../../proto/amqp10/delivery-frames.ts';
import type { ValueReader } from '../../../../proto/amqp10/value-reader.ts';
import type { Value } from '../../../../proto/amqp10/values.ts';
import type { Amqp10Client } from '../connection/client.ts';
import type { Amqp10Session } from '../session/session.ts';

export type Attach = Composite<'attach'>;

export const SEND_MODES = ['unsettled', 'settled', 'mixed'] as const;

export function sendModeOf({ sndSettleMode }: Attach): (typeof SEND_MODES)[number] {
  return SEND_MODES[sndSettleMode ?? 2] ?? 'mixed';
}

export abstract class Link {
  readonly client: Amqp10Client;
  readonly session: Amqp10Session;
  readonly name: string;
  readonly handle: number;
  /** The address of the broker's end, for operators. Null for the anonymous relay. */
  address: string | null = null;
  deliveryCount = 0;
  available = 0;
  isDrain = false;
  protected isStopped = false;
  /** True if the client has ended the link or its session without an error. */
  isClosedByClient = false;

  constructor(session: Amqp10Session, attach: Attach) {
    this.client = session.client;
    this.session = session;
    this.name = attach.name;
    this.handle = attach.handle;
    session.links.add(this);
    session.client.links.add(this);
  }

  /** @throws Amqp10Error, Refusal; they end the link */
  abstract onTransfer(transfer: Transfer, payload: ValueReader): void;
  abstract onFlow(flow: Flow): void;
  /** Gives back what the link has of the broker. Called once. */
  protected abstract close(): void;

  get isEnded(): boolean {
    return this.isStopped || this.session.isEnded;
  }

  /** Rethrows the error if it is a bug. */
  fail(cause: unknown): void {
    this.detach(true, this.session.connection.report(`link '${this.name}' ended`, cause));
  }

  detach(closed: boolean | null, error: Value): void {
    const { session, handle } = this;
    this.release();
    if (session.handles.get(handle) !== this) return;
    session.handles.set(handle, null);
    session.send(composite('detach', { handle, closed, error }));
  }

  release(): void {
    this.isStopped = true;
    this.client.links.delete(this);
    if (this.session.links.delete(this)) this.close();
  }
}
