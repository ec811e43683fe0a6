/**
 * The deliveries of one session that the client has not settled, and the dispositions that settle them.
 *
 * Tags begin at 1 and never wrap. A delivery id is its tag minus 1, modulo 2^32. The work for a range of ids depends on
 * the number of unsettled deliveries, not on the size of the range.
 *
 * Source: AMQP 1.0, 2.7.6 and 3.4.
 */

import { checkAnnotations } from '../../../../proto/amqp10/annotate.ts';
import { fieldsOf } from '../../../../proto/amqp10/composites.ts';
import type { Disposition } from '../../../../proto/amqp10/delivery-frames.ts';
import { Amqp10Error } from '../../../../proto/amqp10/errors.ts';
import { ValueCheck } from '../../../../proto/amqp10/value-check.ts';
import { ValueReader } from '../../../../proto/amqp10/value-reader.ts';
import { encodeValues } from '../../../../proto/amqp10/value-writer.ts';
import { Descriptor, typed, type Value } from '../../../../proto/amqp10/values.ts';
import { DELIVERY_TIME_HEADER } from '../../../../proto/entry/message.ts';
import { delay } from '../../../base/timers.ts';
import { SettleOutcome } from '../../../broker/queue/queue.ts';
import { INVALID_TIME_TEXT, timeOfText } from '../../../broker/queue/schedule/delivery-time.ts';
import {
  DeliveryTags,
  SETTLES_PER_TURN_MAX,
  UNSETTLED_CRITICAL_MAX,
  UNSETTLED_MAX,
} from '../../../network/consuming/delivery-tags.ts';
import type { LinkSubscription } from '../links/consuming-link.ts';
import type { Amqp10Session } from './session.ts';

/** The annotation of `modified` that delays a message. Clients send a timestamp or their language's default number. */
const TIME_TYPES = ['timestamp', 'long', 'ulong', 'int', 'uint', 'double', 'string'];

type Outcome = SettleOutcome | Parameters<LinkSubscription['modify']>[2];

export class Unsettled {
  readonly tags = new DeliveryTags<LinkSubscription>();
  private readonly session: Amqp10Session;
  /** The highest tag of a range that was announced. It keeps repeated ranges from repeating the work. */
  private announcedTag = 0;

  constructor(session: Amqp10Session) {
    this.session = session;
  }

  get isAtLimit(): boolean {
    const { count } = this.tags;
    if (count < UNSETTLED_CRITICAL_MAX) return false;
    return count >= UNSETTLED_MAX || this.session.client.context.node.broker.alarms.isMemoryCritical;
  }

  /** Hot path. @throws Amqp10Error */
  onDisposition(disposition: Disposition): void {
    const { first, last, isSettled, state, modified } = disposition;
    const { session, tags } = this;
    if (!isSettled && (state === -1 || state === Descriptor.received)) return;
    const outcome = outcomeOf(state, modified);
    const span = (last - first) | 0;
    if (span < 0)
      throw new Amqp10Error('invalid-field', `disposition from ${first} to ${last}, expected last to follow first`);
    const firstTag = this.tagOf(first);
    if (span < countPerTurn(outcome)) {
      for (let i = 0; i <= span; i++) this.settle(firstTag + i, outcome);
      session.sending.updateFlow();
    } else {
      this.announce(disposition);
      session.waitFor(this.settleInTurns(tags.between(firstTag, firstTag + span), outcome), session);
    }
    if (!isSettled) session.outcomes.send(false, first, last, true, state);
  }

  /**
   * Handles a disposition that has to wait. A transfer of another session may overtake it, and must find the keys of its
   * messages free (rule acknowledged-keys).
   */
  announce({ isReceiver, first, last, state, modified }: Disposition): void {
    const isUndeliverable = modified !== null && fieldsOf('modified', modified).undeliverableHere === true;
    if (!isReceiver || !(state === Descriptor.accepted || state === Descriptor.rejected || isUndeliverable)) return;
    let tags = [this.tagOf(first)];
    if (first !== last) {
      const lastTag = Math.min(this.tagOf(first) + ((last - first) | 0), this.tags.lastTag);
      if (lastTag <= this.announcedTag) return;
      tags = this.tags.between(Math.max(this.tagOf(first), this.announcedTag + 1), lastTag);
      this.announcedTag = lastTag;
    }
    for (const tag of tags) {
      const entry = this.tags.peek(tag);
      entry?.holding?.queue.announceAck?.(entry.holding.holder, entry.epoch, entry.position);
    }
  }

  private tagOf(deliveryId: number): number {
    return this.tags.lastTag + ((deliveryId + 1 - this.tags.lastTag) | 0);
  }

  /** Forgets the deliveries of a subscription whose queue has taken them back. */
  forget(subscription: LinkSubscription): void {
    if (subscription.unsettledCount === 0 || this.session.isEnded) return;
    for (const tag of this.tags.between(1, this.tags.lastTag, subscription)) this.tags.take(tag);
  }

  private async settleInTurns(tags: readonly number[], outcome: Outcome): Promise<void> {
    const { session } = this;
    const count = countPerTurn(outcome);
    for (let start = 0; start < tags.length && !session.isEnded; start += count) {
      for (const tag of tags.slice(start, start + count)) this.settle(tag, outcome);
      session.sending.updateFlow();
      await delay(session.client.context.node.timers, 0);
    }
  }

  private settle(tag: number, outcome: Outcome): void {
    const entry = this.tags.take(tag);
    if (entry === null) return;
    const subscription = entry.holding!;
    subscription.unsettledCount--;
    if (outcome === SettleOutcome.accept) this.session.counters.ack++;
    if (typeof outcome === 'number') subscription.settle(entry.epoch, entry.position, outcome);
    else subscription.modify(entry.epoch, entry.position, outcome);
  }
}

/** Annotations are merged into each message of a range, so large ones allow few settles in a turn. */
function countPerTurn(outcome: Outcome): number {
  const bytes = typeof outcome === 'number' ? 1 : (outcome.annotations?.length ?? 1);
  return Math.ceil(SETTLES_PER_TURN_MAX / bytes);
}

function outcomeOf(state: number, modified: Value): Outcome {
  if (state === Descriptor.accepted) return SettleOutcome.accept;
  if (state === Descriptor.released) return SettleOutcome.requeue;
  if (state === Descriptor.rejected) return SettleOutcome.reject;
  if (state !== Descriptor.modified) {
    throw new Amqp10Error(
      'invalid-field',
      'disposition without an outcome, expected accepted, rejected, released or modified',
    );
  }
  const { deliveryFailed, undeliverableHere, messageAnnotations } = fieldsOf('modified', modified);
  checkAnnotations(messageAnnotations ?? []);
  const isUndeliverable = undeliverableHere === true;
  const time = isUndeliverable ? undefined : messageAnnotations?.find(([key]) => key?.value === DELIVERY_TIME_HEADER);
  const pairs = messageAnnotations?.filter((pair) => pair !== time) ?? [];
  const annotations = pairs.length === 0 ? null : encodeValues(typed('map', pairs));
  if (annotations !== null) {
    const check = new ValueCheck(new ValueReader().reset(annotations));
    check.reset();
    check.value();
  }
  const deliveryTimeMs = time === undefined ? 0 : deliveryTimeOf(time[1]);
  return { isFailed: deliveryFailed === true, isUndeliverable, annotations, deliveryTimeMs };
}

/** Returns a time from 1 to 2^47, which frames and logs can hold. @throws Amqp10Error */
function deliveryTimeOf(value: Value): number {
  const timeMs = TIME_TYPES.includes(value?.type ?? 'null') ? timeOfText(String(value!.value)) : Number.NaN;
  if (Number.isNaN(timeMs)) throw new Amqp10Error('invalid-field', INVALID_TIME_TEXT);
  return Math.min(Math.max(1, Math.ceil(timeMs)), 2 ** 47);
}
