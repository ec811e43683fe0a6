/**
 * Creates a Message from published content, for every protocol. Scans the raw properties once and validates them:
 *
 *   reply_to amq.rabbitmq.reply-to -> the channel's reply address   behaviours 125, 126
 *   user_id                        -> must be the connection's user behaviour 103
 *   expiration                     -> a number of milliseconds      behaviour 102
 *   CC and BCC                     -> further routing keys          behaviour 104
 *   x-opt-delivery-time            -> must be a time
 *
 * Hot path: most messages need no change, and then nothing is decoded or copied. Each channel has its own
 * instance.
 */
import { type FieldTable, fieldTypeName, findField } from '../../../proto/amqp091/field-table.ts';
import { decodeHeaders, rewriteProperties } from '../../../proto/amqp091/properties.ts';
import { PropertyScan, scanProperties } from '../../../proto/amqp091/property-scan.ts';
import type { Address } from '../../../proto/entry/address.ts';
import { bodyTailOf, contentBytesOf } from '../../../proto/entry/body-layout.ts';
import { joinContent, Message, NO_KEYS } from '../../../proto/entry/message.ts';
import { preconditionFailed, Refusal } from '../base/refusal.ts';
import type { MessageStamp } from '../front-end/message-stamp.ts';
import { REPLY_NAME } from '../front-end/reply-to.ts';
import { hasInvalidTime, INVALID_TIME_TEXT } from '../queue/schedule/delivery-time.ts';

type Origin = 'client' | 'forwarded';

const PERSISTENT = 2;
/** Describes the message that is being admitted. */
const scan = new PropertyScan();

export class MessageValidator {
  /** The address that replaces reply_to. Null unless the channel has a reply consumer. */
  replyAddress: string | null = null;
  private readonly user: string;
  private readonly isImpersonator: boolean;
  private readonly stamp: MessageStamp | null;
  private readonly origin: Origin;

  /**
   * @param stamp null: no headers are added
   * @param origin a `forwarded` message was accepted elsewhere. It may have any delivery time, or it would stop its link
   */
  constructor(user: string, tags: readonly string[], stamp: MessageStamp | null = null, origin: Origin = 'client') {
    this.origin = origin;
    this.user = user;
    this.stamp = stamp;
    this.isImpersonator = tags.includes('impersonator');
  }

  /**
   * Returns the message, or the reason why it is refused.
   * @param bytes not copied: the Message refers to them, see `Message.own`
   * @param isFramed true if the ranges are inside the complete content frames as they came from the socket
   * @throws AmqpError 501 if the properties are malformed, which only an AMQP 0-9-1 client can cause
   */
  admit(
    address: Address,
    bytes: Buffer,
    propertiesStart: number,
    propertiesEnd: number,
    bodyStart: number,
    bodyEnd: number,
    bodyTail: readonly Buffer[],
    bodyBytes: number,
    isFramed: boolean,
  ): Message | Refusal {
    if (this.stamp !== null) {
      const properties = this.stamp.propertiesOf(bytes, propertiesStart, propertiesEnd);
      const sections = bytes.subarray(propertiesEnd, isFramed ? propertiesEnd : bodyStart);
      bytes = joinContent(properties, sections, bytes.subarray(bodyStart, bodyEnd));
      propertiesStart = 0;
      propertiesEnd = properties.length;
      bodyStart = propertiesEnd + sections.length;
      bodyEnd = bytes.length;
      isFramed = false;
    }
    scanProperties(bytes, propertiesStart, propertiesEnd, scan);
    const { replyToStart, replyToEnd } = scan;
    const asksForReply = replyToStart >= 0 && bytes.toString('utf8', replyToStart, replyToEnd) === REPLY_NAME;
    const problem = this.problemOf(bytes, asksForReply);
    if (problem !== null) return preconditionFailed(problem);
    const headers = scan.hasCc || scan.hasBcc ? decodeHeaders(bytes, scan.headersStart, scan.headersEnd) : null;
    const keys = headers === null ? NO_KEYS : copyKeys(headers);
    if (keys instanceof Refusal) return keys;
    const message = new Message(
      address,
      keys,
      scan.deliveryMode === PERSISTENT,
      scan.priority,
      scan.expirationMs,
      bytes,
      propertiesStart,
      propertiesEnd,
      bodyStart,
      bodyEnd,
      bodyTail,
      bodyBytes,
      isFramed,
    );
    if (scan.headersStart >= 0 && this.origin === 'client' && hasInvalidTime(message))
      return preconditionFailed(INVALID_TIME_TEXT);
    if (!asksForReply && !scan.hasBcc) return message;
    const visible = scan.hasBcc && { headers: headers!.filter(([name]) => name !== 'BCC') };
    const changes = { ...visible, ...(asksForReply && { replyTo: this.replyAddress }) };
    return message.with({ properties: rewriteProperties(bytes, propertiesStart, propertiesEnd, changes) });
  }

  /**
   * Like `admit`, for properties and a body `[start, end)` that arrive separately. Neither may be changed afterwards.
   * @throws Refusal
   */
  admitParts(address: Address, properties: Buffer, body: Buffer, start = 0, end = body.length): Message {
    const bytes = contentBytesOf(properties, body, start, end);
    const at = properties.length;
    const tail = bodyTailOf(body, start, end);
    const message = this.admit(address, bytes, 0, at, at, bytes.length, tail, end - start, false);
    if (message instanceof Refusal) throw message;
    return message;
  }

  /** Returns why the client must not publish with this user id, or null. */
  userIdProblem(userId: string): string | null {
    if (this.isImpersonator || userId === this.user) return null;
    return `user_id property set to '${userId}' but authenticated user was '${this.user}'`;
  }

  /** Validates the properties in RabbitMQ's order: reply-to, user id, expiration. CC and BCC follow. */
  private problemOf(bytes: Buffer, asksForReply: boolean): string | null {
    if (asksForReply && this.replyAddress === null) return 'fast reply consumer does not exist';
    const { userIdStart, userIdEnd, expirationStart, expirationEnd, expirationProblem } = scan;
    const problem = userIdStart < 0 ? null : this.userIdProblem(bytes.toString('utf8', userIdStart, userIdEnd));
    if (problem !== null || expirationProblem === null) return problem;
    return `invalid expiration '${bytes.toString('utf8', expirationStart, expirationEnd)}': ${expirationProblem}`;
  }
}

/** Returns the routing keys in CC and BCC. Values that are not strings are ignored, as in RabbitMQ. */
function copyKeys(headers: FieldTable): readonly string[] | Refusal {
  const keys: string[] = [];
  for (const name of ['CC', 'BCC']) {
    const value = findField(headers, name);
    if (value === null) continue;
    if (value.t !== 'A') {
      return preconditionFailed(`invalid message: {unacceptable_type_in_header,"${name}",${fieldTypeName(value)}}`);
    }
    for (const key of value.v) if (key.t === 'S') keys.push(key.v);
  }
  return keys;
}
