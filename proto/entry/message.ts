/**
 * Published content. It is immutable and shared by all queues that it was routed to. All protocols use the
 * same object; their front-ends convert it.
 *
 * The properties are kept as the raw bytes of an AMQP 0-9-1 content header, beginning with the property
 * flags. Only what features need was parsed, once, into the fields below. The body is one range of `bytes`,
 * followed for large messages by further parts, so that no buffer or frame is as large as a message of 128
 * MiB.
 *
 *   bytes: ...[ properties )[ sections )[ body )...      bodyTail: [part][part]...
 *
 * Only a message from an AMQP 1.0 client has sections: what it contained besides its body, in the original encoding
 * (see amqp10/stored-sections.ts). Clients of other protocols can neither read nor write them.
 *
 * With `isFramed`, the ranges lie in one complete AMQP content as it came from the socket: a header frame
 * and, unless the body is empty, one body frame:
 *
 *   framesStart                                                        framesEnd
 *   v                                                                         v
 *   [02 ch ch size][60 weight bodySize][properties][ce][03 ch ch size][body][ce]
 *
 * A delivery can then copy [framesStart, framesEnd) and change only the channel.
 */
import type { Address } from './address.ts';

export const NO_PARTS: readonly Buffer[] = Object.freeze([]);
export const NO_KEYS: readonly string[] = Object.freeze([]);
const NO_BYTES = Buffer.alloc(0);

/** Size of a header frame up to the properties: frame header 7, class 2, weight 2, body size 8. */
export const HEADER_FRAME_PREFIX_BYTES = 19;
/** Estimated memory of a message in addition to its bytes. Limits use it; it is not exact. */
export const MESSAGE_OVERHEAD_BYTES = 400;
/** Maximum size of a part in the tail of a body. */
export const TAIL_PART_BYTES = 256 * 1024;
/** The flags in the first byte of the sections. */
export const SectionFlag = {
  /** The annotations must be brought in line with the headers before a delivery. */
  stale: 1,
  annotations: 2,
  footer: 4,
  encodedBody: 8,
} as const;
/** How other protocols mark a body that consists of encoded AMQP 1.0 sections, as in RabbitMQ. */
export const ENCODED_TYPE = 'amqp-1.0';
export const ENCODED_CONTENT_TYPE = 'message/vnd.rabbitmq.amqp';
/** The header to which the message interceptor writes the time of arrival. */
export const TIME_HEADER = 'timestamp_in_ms';
/** The header or annotation before whose time a message is not delivered. */
export const DELIVERY_TIME_HEADER = 'x-opt-delivery-time';
/** The lowest id of an idempotent publisher. Ids have at most 48 bits. */
export const IDEMPOTENT_ID_MIN = 2 ** 47;
/** The 256 ids before them stand for the lanes in the bound of a replicated queue, see cluster/replication/bound.ts. */
export const BOUND_ID_MIN = IDEMPOTENT_ID_MIN - 256;
/** The upper half of the idempotent ids stands for idempotency keys, see recent-keys.ts. */
export const KEYED_ID_MIN = IDEMPOTENT_ID_MIN + 2 ** 46;
/** The ids from here up to `KEYED_ID_MIN` are those of restores. */
export const RESTORED_ID_MIN = KEYED_ID_MIN - 2 ** 40;
/**
 * Content is not copied if its buffer is at most this many times as large. Copying large content would need twice the
 * memory.
 */
export const WASTE_FACTOR_MAX = 1.25;

/**
 * What a queue with deduplication does if it holds the key of a published message. The numbers travel between nodes.
 * Any other number means `drop`: the previous release also sends 3.
 * - drop: confirm the message without storing it. For publishers that would repeat a refused message, or cannot be told
 * - refuse: answer with a nack
 * - keep: store it, because it was accepted once and is only being moved
 * - staysInSource: like `drop`, and a full queue makes no dead letter of this copy
 */
export const IfDuplicate = { drop: 0, refuse: 1, keep: 2, staysInSource: 4 } as const;

export interface MessageChanges
  extends Partial<Pick<Message, 'address' | 'extraRoutingKeys' | 'isPersistent' | 'expirationMs'>> {
  /** They must agree with the parsed fields of the copy. */
  readonly properties?: Buffer;
  readonly sections?: Buffer;
}

export class Message {
  readonly address: Address;
  /** Additional routing keys from the headers CC and BCC; usually NO_KEYS. */
  readonly extraRoutingKeys: readonly string[];
  /** Delivery mode 2, or the message comes from a quorum queue, which has stored it regardless of its mode. */
  readonly isPersistent: boolean;
  /** Property `priority`, 0 to 255; -1 if absent. */
  readonly priority: number;
  /** Property `expiration` in milliseconds; -1 if absent. */
  readonly expirationMs: number;

  /** The content. It may be part of a socket's chunk or of a pool (see `own`). Never changed. */
  bytes: Buffer;
  propertiesStart: number;
  propertiesEnd: number;
  bodyStart: number;
  bodyEnd: number;
  /** Parts of the body that follow [bodyStart, bodyEnd). */
  readonly bodyTail: readonly Buffer[];
  /** Size of the complete body, including the tail. */
  readonly bodyBytes: number;
  isFramed: boolean;
  /** The publisher. A replicated log detects repetitions by (publisher id, sequence). Both are 0 if there is none. */
  publisherId: number;
  sequence: number;
  /**
   * The message may have been published before, to a leader that no longer exists. It is delivered as
   * redelivered (rule repeat-in-order).
   */
  isRepeated: boolean;
  /**
   * The number of entries at the head of `x-death` that the broker has written since a client published the message, 0
   * to 255. The other entries came from the publisher and can't be trusted.
   */
  deaths: number;
  /** A value of `IfDuplicate`, which the publisher sets. It is neither stored nor copied by `with`. */
  ifDuplicate: number;
  /** For a dead letter that waits if it is refused: the id of its source, whose reserved room it may use. Otherwise 0. Not stored. */
  sourceId: number;
  /** False while `bytes` is part of a larger buffer that this message would keep in memory. */
  private isOwned: boolean;

  constructor(
    address: Address,
    extraRoutingKeys: readonly string[],
    isPersistent: boolean,
    priority: number,
    expirationMs: number,
    bytes: Buffer,
    propertiesStart: number,
    propertiesEnd: number,
    bodyStart: number,
    bodyEnd: number,
    bodyTail: readonly Buffer[],
    bodyBytes: number,
    isFramed: boolean,
  ) {
    this.address = address;
    this.extraRoutingKeys = extraRoutingKeys;
    this.isPersistent = isPersistent;
    this.priority = priority;
    this.expirationMs = expirationMs;
    this.bytes = bytes;
    this.propertiesStart = propertiesStart;
    this.propertiesEnd = propertiesEnd;
    this.bodyStart = bodyStart;
    this.bodyEnd = bodyEnd;
    this.bodyTail = bodyTail;
    this.bodyBytes = bodyBytes;
    this.isFramed = isFramed;
    this.publisherId = 0;
    this.sequence = 0;
    this.isRepeated = false;
    this.deaths = 0;
    this.ifDuplicate = IfDuplicate.drop;
    this.sourceId = 0;
    this.isOwned = false;
  }

  /**
   * True if the front end has set publisher id and sequence itself. Both stay the same on the way to every queue. If a
   * queue has already accepted this or a higher sequence from the publisher, it confirms the message without adding it.
   * A publisher may therefore use its next sequence only when it will never repeat the previous one. An idempotency key
   * (`KEYED_ID_MIN`) is compared for equality instead.
   */
  get isIdempotent(): boolean {
    return this.publisherId >= IDEMPOTENT_ID_MIN;
  }

  /** True for a message from a backup. It was accepted once, so no limit rejects it. */
  get isRestored(): boolean {
    return this.publisherId >= RESTORED_ID_MIN && this.publisherId < KEYED_ID_MIN;
  }

  get framesStart(): number {
    return this.propertiesStart - HEADER_FRAME_PREFIX_BYTES;
  }

  get framesEnd(): number {
    return this.bodyBytes === 0 ? this.propertiesEnd + 1 : this.bodyEnd + 1;
  }

  /** Size of the AMQP 1.0 sections at `propertiesEnd`; 0 for other protocols. */
  get sectionsBytes(): number {
    return this.isFramed ? 0 : this.bodyStart - this.propertiesEnd;
  }

  /** True if an AMQP 1.0 client sent something other than one data section. The body is then the encoded sections. */
  get hasEncodedBody(): boolean {
    return this.sectionsBytes > 0 && (this.bytes[this.propertiesEnd]! & SectionFlag.encodedBody) !== 0;
  }

  /** Size of the properties and the sections. */
  get headBytes(): number {
    return (this.isFramed ? this.propertiesEnd : this.bodyStart) - this.propertiesStart;
  }

  /** The memory that limits and flow control count for this message. */
  get memoryBytes(): number {
    return MESSAGE_OVERHEAD_BYTES + this.bodyBytes + this.headBytes;
  }

  /**
   * Copies the content out of the chunk in which it arrived, unless it fills most of the chunk. Call it for
   * messages that are kept for a while, so that a few of them don't keep whole chunks in memory. Does nothing
   * if called again.
   */
  own(): void {
    if (this.isOwned) return;
    this.isOwned = true;
    const { spanBytes } = this;
    if (this.bytes.buffer.byteLength > spanBytes * WASTE_FACTOR_MAX) {
      this.moveTo(Buffer.allocUnsafeSlow(spanBytes), 0);
    }
  }

  /**
   * Number of bytes that `moveTo` copies: properties and body without its tail, including the frames if there
   * are any.
   */
  get spanBytes(): number {
    return this.spanEnd - this.spanStart;
  }

  /** Copies the content into a shared buffer. `own` will copy it again if the message is kept. */
  moveTo(bytes: Buffer, at: number): void {
    const start = this.spanStart;
    this.bytes.copy(bytes, at, start, this.spanEnd);
    const by = at - start;
    this.bytes = bytes;
    this.propertiesStart += by;
    this.propertiesEnd += by;
    this.bodyStart += by;
    this.bodyEnd += by;
  }

  /**
   * Makes the message point to a copy of its content, which has no frames, so that the original
   * buffer can be freed. The copy is part of a larger buffer, so `own` will copy it again if the message is kept. Not
   * for a body with a tail.
   */
  pointTo(bytes: Buffer, bodyStart: number): void {
    if (this.isOwned) return;
    this.bytes = bytes;
    this.propertiesStart = bodyStart - this.headBytes;
    this.propertiesEnd = bodyStart - this.sectionsBytes;
    this.bodyStart = bodyStart;
    this.bodyEnd = bodyStart + this.bodyBytes;
    this.isFramed = false;
  }

  private get spanStart(): number {
    return this.isFramed ? this.framesStart : this.propertiesStart;
  }

  private get spanEnd(): number {
    return this.isFramed ? this.framesEnd : Math.max(this.propertiesEnd, this.bodyEnd);
  }

  /** Returns the complete body: a view if it has no tail, else a copy. For cold paths. */
  body(): Buffer {
    const head = this.bytes.subarray(this.bodyStart, this.bodyEnd);
    return this.bodyTail.length === 0 ? head : Buffer.concat([head, ...this.bodyTail]);
  }

  /** Returns the property flags and values as raw bytes. This is a view: don't change it. */
  properties(): Buffer {
    return this.bytes.subarray(this.propertiesStart, this.propertiesEnd);
  }

  /** Returns the AMQP 1.0 sections as a view. */
  sections(): Buffer {
    return this.sectionsBytes === 0 ? NO_BYTES : this.bytes.subarray(this.propertiesEnd, this.bodyStart);
  }

  /** Returns the body as views. The first one may be empty. */
  bodyParts(): Buffer[] {
    return [this.bytes.subarray(this.bodyStart, this.bodyEnd), ...this.bodyTail];
  }

  /** Returns a copy that has no publisher. It shares the tail of the body. */
  with(changes: MessageChanges): Message {
    const { properties = this.properties(), sections = this.sections() } = changes;
    const bytes = joinContent(properties, sections, this.bytes.subarray(this.bodyStart, this.bodyEnd));
    const copy = new Message(
      changes.address ?? this.address,
      changes.extraRoutingKeys ?? this.extraRoutingKeys,
      changes.isPersistent ?? this.isPersistent,
      this.priority,
      changes.expirationMs ?? this.expirationMs,
      bytes,
      0,
      properties.length,
      properties.length + sections.length,
      bytes.length,
      this.bodyTail,
      this.bodyBytes,
      false,
    );
    copy.deaths = this.deaths;
    return copy;
  }
}

/** Splits a large body into the parts of a message, without copying it. */
export function partsOf(bytes: Buffer): Buffer[] {
  const parts: Buffer[] = [];
  for (let at = 0; at < bytes.length; at += TAIL_PART_BYTES) parts.push(bytes.subarray(at, at + TAIL_PART_BYTES));
  return parts;
}

/** Returns the `bytes` of a message whose properties were changed. */
export function joinContent(properties: Buffer, sections: Buffer, body: Buffer): Buffer {
  const bytes = Buffer.concat([properties, sections, body]);
  if (sections.length > 0) bytes[properties.length] = sections[0]! | SectionFlag.stale;
  return bytes;
}

/** Returns a message without priority and further routing keys. In `bytes`, its body follows its properties directly. */
export function plainMessage(
  address: Address,
  isPersistent: boolean,
  expirationMs: number,
  bytes: Buffer,
  propertiesStart: number,
  bodyStart: number,
  bodyEnd: number,
  bodyTail = NO_PARTS,
): Message {
  return new Message(
    address,
    NO_KEYS,
    isPersistent,
    -1,
    expirationMs,
    bytes,
    propertiesStart,
    bodyStart,
    bodyStart,
    bodyEnd,
    bodyTail,
    bodyEnd - bodyStart + bytesOf(bodyTail),
    false,
  );
}

/** Returns a message that fills `bytes` with its properties, its sections, and its body up to the tail. */
export function joinedMessage(
  address: Address,
  isPersistent: boolean,
  priority: number,
  expirationMs: number,
  bytes: Buffer,
  propertiesEnd: number,
  bodyStart = propertiesEnd,
  bodyTail = NO_PARTS,
  extraRoutingKeys = NO_KEYS,
): Message {
  return new Message(
    address,
    extraRoutingKeys,
    isPersistent,
    priority,
    expirationMs,
    bytes,
    0,
    propertiesEnd,
    bodyStart,
    bytes.length,
    bodyTail,
    bytes.length - bodyStart + bytesOf(bodyTail),
    false,
  );
}

function bytesOf(parts: readonly Buffer[]): number {
  let bytes = 0;
  for (let i = 0; i < parts.length; i++) bytes += parts[i]!.length;
  return bytes;
}
