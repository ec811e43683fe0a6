/**
 * Finds the sections of an encoded message, and checks their order and encoding. It allocates nothing.
 *
 *   [header][delivery-annotations][message-annotations][properties][application-properties] body [footer]
 *                                 ^ keptStart
 *
 * The body is one amqp-value section, or any number of either data or amqp-sequence sections.
 *
 * Source: AMQP 1.0, 3.2.
 */
import { Amqp10Error, decodeError } from './errors.ts';
import { SECTIONS_BYTES_MAX } from './stored-sections.ts';
import { ValueCheck } from './value-check.ts';
import { ValueReader, wrongCode } from './value-reader.ts';
import { Descriptor, descriptorName } from './values.ts';

/** This many bytes of a valid message include the descriptor and the size of its first body section. */
export const LEADING_BYTES = SECTIONS_BYTES_MAX + 64;

export class MessageLayout {
  readonly reader = new ValueReader();
  /** The offsets of the lists and maps behind their descriptors; -1 if the section is absent. */
  headerAt = -1;
  annotationsAt = -1;
  propertiesAt = -1;
  applicationAt = -1;
  /** Start of the first section that the broker forwards. */
  keptStart = 0;
  /** The body for other protocols: the content of a single data section, or else all encoded body sections. */
  bodyStart = 0;
  bodyEnd = 0;
  isEncoded = false;
  private readonly check = new ValueCheck(this.reader);
  private readonly sectionsBytesMax: number;

  constructor(sectionsBytesMax = SECTIONS_BYTES_MAX) {
    this.sectionsBytesMax = sectionsBytesMax;
  }

  /**
   * @param restBytes the size of what follows `end`. Unless it is 0, the range must have at least `LEADING_BYTES`.
   * @returns false if the rest is needed, because it is not just the end of one binary or string
   * @throws Amqp10Error
   */
  read(bytes: Buffer, start: number, end: number, restBytes: number): boolean {
    const reader = this.reader.reset(bytes, start, end);
    this.check.reset();
    const kind = this.readUpToBody(start, restBytes);
    const leadingBytes = this.bodyStart - start;
    const valueAt = reader.at;
    const wide = reader.code() | 0x10;
    this.isEncoded = kind !== Descriptor.data;
    this.bodyEnd = end + restBytes;
    let contentStart = -1;
    if (kind !== Descriptor['amqp-sequence'] && (wide === 0xb0 || (wide === 0xb1 && this.isEncoded))) {
      reader.end += restBytes;
      contentStart = reader.content(bytes[valueAt]!);
    }
    if (contentStart < 0 || reader.at < this.bodyEnd) {
      if (restBytes > 0) return false;
      reader.at = valueAt;
      this.readBody(kind);
      checkSize(leadingBytes + end - this.bodyEnd, this.sectionsBytesMax);
    }
    if (!this.isEncoded) this.bodyStart = contentStart;
    return true;
  }

  /** Returns whether the bytes are valid body sections, and nothing else. */
  isBody(bytes: Buffer): boolean {
    const reader = this.reader.reset(bytes);
    this.check.reset();
    try {
      const kind = this.descriptor();
      if (kind < Descriptor.data || kind === Descriptor.footer) return false;
      this.readBody(kind);
      return this.bodyEnd === bytes.length;
    } catch (error) {
      // A refusal: the bytes are something else.
      if (error instanceof Amqp10Error) return false;
      throw error;
    } finally {
      reader.reset();
    }
  }

  /** Returns the descriptor of the first body section, and stops behind it. */
  private readUpToBody(start: number, restBytes: number): number {
    const { reader } = this;
    this.headerAt = this.annotationsAt = this.propertiesAt = this.applicationAt = -1;
    this.keptStart = start;
    for (let previous = 0; ;) {
      this.bodyStart = reader.at;
      const kind = reader.at < reader.end ? this.descriptor() : Descriptor.footer;
      if (kind === Descriptor.footer) throw decodeError('message has no body');
      if (kind >= Descriptor.data) return kind;
      if (kind <= previous) throw misplaced(kind, previous);
      previous = kind;
      const { at } = reader;
      reader.end += restBytes;
      reader.content(this.checkType(kind));
      reader.end -= restBytes;
      checkSize(reader.at - start, this.sectionsBytesMax);
      if (kind < Descriptor['message-annotations']) this.keptStart = reader.at;
      else {
        reader.at = at;
        this.check.value();
      }
      if (kind === Descriptor.header) this.headerAt = at;
      else if (kind === Descriptor['message-annotations']) this.annotationsAt = at;
      else if (kind === Descriptor.properties) this.propertiesAt = at;
      else if (kind === Descriptor['application-properties']) this.applicationAt = at;
    }
  }

  /** Reads from behind the first descriptor of the body to the end of the message. */
  private readBody(first: number): void {
    const { reader } = this;
    for (let kind = first; ;) {
      this.checkType(kind);
      reader.at--;
      this.check.value();
      if (kind === first) this.bodyEnd = reader.at;
      if (reader.at === reader.end) return;
      const next = this.descriptor();
      const isRepeated = next === first && first !== Descriptor['amqp-value'];
      if (kind === Descriptor.footer || (!isRepeated && next !== Descriptor.footer)) throw misplaced(next, kind);
      if (isRepeated) this.isEncoded = true;
      kind = next;
    }
  }

  private descriptor(): number {
    const { reader } = this;
    // A list or array is no valid descriptor, and can be expensive to decode.
    const code = reader.bytes[reader.at + 1] ?? 0;
    const kind = code === 0 || code >= 0xc0 ? -1 : reader.descriptor();
    if (kind >= Descriptor.header && kind <= Descriptor.footer) return kind;
    throw decodeError(`got ${descriptorName(kind)}, expected a section of a message`);
  }

  /** Reads the format code of a section. */
  private checkType(kind: number): number {
    const code = this.reader.code();
    const wide = code | 0x10;
    if (kind === Descriptor.header || kind === Descriptor.properties || kind === Descriptor['amqp-sequence']) {
      if (wide !== 0xd0 && code !== 0x45) throw wrongCode(descriptorName(kind), code, 'list');
    } else if (kind === Descriptor.data) {
      if (wide !== 0xb0) throw wrongCode('data', code, 'binary');
    } else if (kind !== Descriptor['amqp-value'] && wide !== 0xd1) {
      throw wrongCode(descriptorName(kind), code, 'map');
    }
    return code;
  }
}

function checkSize(bytes: number, bytesMax: number): void {
  if (bytes <= bytesMax) return;
  const problem = `the sections besides the body have ${bytes} bytes, expected at most ${bytesMax}`;
  throw new Amqp10Error('link:message-size-exceeded', problem);
}

function misplaced(kind: number, previous: number): Amqp10Error {
  return decodeError(`the section ${descriptorName(kind)} must not follow ${descriptorName(previous)}`);
}
