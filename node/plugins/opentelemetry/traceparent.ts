/**
 * Reads the `traceparent` header of a message, and decides whether its trace is sampled.
 *
 *   00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01
 *   version, trace id, id of the parent span, flags
 *
 * Source: W3C Trace Context, section 3.2.
 */
import { type FieldTable, findField } from '../../../proto/amqp091/field-table.ts';
import type { Message } from '../../../proto/entry/message.ts';

export interface TraceParent {
  readonly traceId: string;
  readonly parentSpanId: string;
}

/** The name of the header as a field table encodes it. A type and a length of four bytes follow. */
const NAME = Buffer.from('\x0btraceparent');
const VALUE_OFFSET = NAME.length + 5;
const VALUE_BYTES = 55;
const TRACE_ID_END = 35;
/**
 * The number of trailing digits of a trace id that decide about sampling. They are random, and every node makes the
 * same decision for a trace.
 */
const RANDOM_DIGITS = 7;
const FORMAT = /^(?!ff)([0-9a-f]{2})-(?!0{32})[0-9a-f]{32}-(?!0{16})[0-9a-f]{16}-[0-9a-f]{2}(-|$)/;

export class TraceSampler {
  private readonly threshold: number;

  /** @param ratio from 0 to 1 */
  constructor(ratio: number) {
    this.threshold = Math.round(ratio * 16 ** RANDOM_DIGITS);
  }

  /**
   * Searches the raw properties for a sampled header, without allocating. The match can be inside another value, so
   * confirm it with `parentOf`.
   */
  maySample({ bytes, propertiesStart, propertiesEnd }: Message): boolean {
    const last = propertiesEnd - VALUE_OFFSET - VALUE_BYTES;
    for (let at = propertiesStart; at <= last; at++) {
      let matched = 0;
      while (matched < NAME.length && bytes[at + matched] === NAME[matched]) matched++;
      if (matched === NAME.length && this.isSampled(bytes, at + VALUE_OFFSET)) return true;
    }
    return false;
  }

  /** Returns the parent span, or null unless the header is valid and sampled. */
  parentOf(headers: FieldTable): TraceParent | null {
    const field = findField(headers, 'traceparent');
    if (field?.t !== 'S' && field?.t !== 'x') return null;
    const text = field.v;
    const match = FORMAT.exec(text);
    // Only later versions may have more fields.
    if (match === null || (match[1] === '00' && text.length > VALUE_BYTES)) return null;
    // The ids are copied: a substring would keep a long header in memory.
    const bytes = Buffer.from(match[0]);
    if (!this.isSampled(bytes, 0)) return null;
    const [, traceId, parentSpanId] = bytes.toString().split('-');
    return { traceId: traceId!, parentSpanId: parentSpanId! };
  }

  private isSampled(bytes: Buffer, start: number): boolean {
    if ((hexDigit(bytes[start + VALUE_BYTES - 1]!) & 1) === 0) return false;
    const end = start + TRACE_ID_END;
    let random = 0;
    for (let at = end - RANDOM_DIGITS; at < end; at++) random = (random << 4) | hexDigit(bytes[at]!);
    return random < this.threshold;
  }
}

function hexDigit(code: number): number {
  return (code < 0x61 ? code - 0x30 : code - 0x61 + 10) & 0xf;
}
