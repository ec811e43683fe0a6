/**
 * A link on which the client sends. It gives credit, and joins the transfers of a message. A subclass takes the messages.
 *
 * Source: AMQP 1.0, 2.6.7 and 2.6.14.
 */

import { type Flow, remaining, type Transfer } from '../../../../proto/amqp10/delivery-frames.ts';
import { Amqp10Error } from '../../../../proto/amqp10/errors.ts';
import type { ValueReader } from '../../../../proto/amqp10/value-reader.ts';
import { BodyParts } from '../../../../proto/base/bytes/body-parts.ts';
import { partsOf } from '../../../../proto/entry/message.ts';
import type { UnfinishedBody } from '../../../network/input/unfinished-body.ts';
import type { Amqp10Session } from '../session/session.ts';
import { type Attach, Link, sendModeOf } from './link.ts';

/** The delivery id of a message that the client has settled, and that needs no outcome. */
export const SETTLED = -1;
const NO_BYTES = Buffer.alloc(0);

interface UnfinishedMessage {
  readonly deliveryId: number;
  isSettled: boolean;
  readonly parts: BodyParts;
  readonly body: UnfinishedBody;
}

export abstract class IncomingLink extends Link {
  abstract readonly messageBytesMax: number;
  credit = 0;
  protected readonly sendMode: ReturnType<typeof sendModeOf>;
  /** False in the receiver mode `second`, in which the client settles after it has got the outcome. */
  protected readonly settlesFirst: boolean;
  private unfinished: UnfinishedMessage | null = null;

  constructor(session: Amqp10Session, attach: Attach) {
    super(session, attach);
    this.deliveryCount = attach.initialDeliveryCount ?? 0;
    this.sendMode = sendModeOf(attach);
    this.settlesFirst = attach.rcvSettleMode !== 1;
  }

  /** Takes a message, whose payload is a range followed by `tail`. @throws Amqp10Error, Refusal */
  protected abstract onMessage(
    deliveryId: number,
    bytes: Buffer,
    start: number,
    end: number,
    tail: readonly Buffer[] | null,
  ): void;
  /** Returns the credit that the client should have, or 0 if it has to wait. */
  protected abstract wantedCredit(): number;

  /** See `BodyReader`. Only the messages of a publishing link wait for queues. */
  mustWait(_bytes: number): boolean | null {
    return false;
  }

  /** Hot path. */
  onTransfer(transfer: Transfer, { bytes, at, end }: ValueReader): void {
    if (this.unfinished === null) this.beginMessage(transfer);
    if (this.unfinished !== null || transfer.hasMore || transfer.isAborted) {
      this.onPart(transfer, bytes.subarray(at, end));
    } else {
      this.checkSize(end - at);
      this.onMessage(this.idToAnswer(transfer.deliveryId, transfer.isSettled), bytes, at, end, null);
    }
    this.renewCredit();
  }

  onFlow({ deliveryCount, isEcho }: Flow): void {
    // A sender may use up credit by advancing its count.
    if (deliveryCount >= 0 && ((deliveryCount - this.deliveryCount) | 0) > 0) {
      this.credit = remaining(this.credit, deliveryCount, this.deliveryCount);
      this.deliveryCount = deliveryCount;
    }
    this.renewCredit();
    if (isEcho) this.session.sendFlow(this);
  }

  /** Hot path. Clients disagree on when a message of several transfers counts, so it must be complete first. */
  renewCredit(): void {
    const credit = this.wantedCredit();
    if (credit === 0 || this.credit * 2 > credit || this.unfinished !== null || this.isEnded) return;
    this.credit = credit;
    this.session.sendFlow(this);
  }

  protected close(): void {
    this.dropUnfinished();
  }

  private beginMessage({ deliveryId, messageFormat, isResumed }: Transfer): void {
    if (deliveryId < 0) throw new Amqp10Error('invalid-field', 'the first transfer of a message needs a delivery-id');
    if (messageFormat > 0) throw new Amqp10Error('not-implemented', `message-format ${messageFormat}, expected 0`);
    if (isResumed) throw new Amqp10Error('not-implemented', 'link recovery is not supported');
    if (this.credit === 0) throw new Amqp10Error('link:transfer-limit-exceeded', 'got a message while the credit is 0');
    this.credit--;
    this.deliveryCount = (this.deliveryCount + 1) >>> 0;
  }

  private onPart({ deliveryId, isSettled, hasMore, isAborted }: Transfer, payload: Buffer): void {
    this.unfinished ??= this.newMessage(deliveryId);
    const message = this.unfinished;
    if (deliveryId >= 0 && deliveryId !== message.deliveryId) {
      throw new Amqp10Error('invalid-field', `delivery-id ${deliveryId}, expected the rest of ${message.deliveryId}`);
    }
    if (isAborted) {
      this.dropUnfinished();
      return;
    }
    const { parts, body } = message;
    this.checkSize(body.bytes + payload.length);
    message.isSettled ||= isSettled;
    parts.add(payload);
    if (hasMore) body.setBytes(parts.bytes);
    else if (body.file === null) this.finish(message, parts.takeParts());
    else this.session.waitFor(this.finishFromFile(message), this);
  }

  private newMessage(deliveryId: number): UnfinishedMessage {
    const parts = new BodyParts();
    const body = this.client.connection.input.newBody(`body:${this.session.number}:${this.handle}`, parts, this);
    return { deliveryId, isSettled: false, parts, body };
  }

  private async finishFromFile(message: UnfinishedMessage): Promise<void> {
    const whole = await message.body.readBack();
    if (whole === null) return;
    this.finish(message, partsOf(whole));
    this.renewCredit();
  }

  private finish({ deliveryId, isSettled }: UnfinishedMessage, [head = NO_BYTES, ...tail]: Buffer[]): void {
    this.dropUnfinished();
    this.onMessage(this.idToAnswer(deliveryId, isSettled), head, 0, head.length, tail.length > 0 ? tail : null);
  }

  private dropUnfinished(): void {
    this.unfinished?.body.release();
    this.unfinished = null;
  }

  private checkSize(bytes: number): void {
    if (bytes <= this.messageBytesMax) return;
    const text = `message of at least ${bytes} bytes, expected at most ${this.messageBytesMax}`;
    throw new Amqp10Error('link:message-size-exceeded', text);
  }

  private idToAnswer(deliveryId: number, isSettled: boolean): number {
    if (!isSettled) return deliveryId;
    if (this.sendMode !== 'unsettled') return SETTLED;
    throw new Amqp10Error('invalid-field', "got a settled transfer, but the link's snd-settle-mode is unsettled");
  }
}
