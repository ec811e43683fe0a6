/** Reads ASN.1 values in DER, the encoding of certificates: tag, length, content. */

/** The input is not valid DER. */
export class MalformedDer extends Error {
  constructor(text: string) {
    super(text);
    this.name = 'MalformedDer';
  }
}

/** Tags of the types that certificates use. */
export const Tag = {
  integer: 0x02,
  bits: 0x03,
  objectId: 0x06,
  utf8: 0x0c,
  utcTime: 0x17,
  generalTime: 0x18,
  sequence: 0x30,
  set: 0x31,
  bmp: 0x1e,
  universal: 0x1c,
} as const;

export interface DerValue {
  readonly tag: number;
  readonly content: Buffer;
}

/** Returns the values that follow one another in `bytes`. @throws MalformedDer */
export function derValues(bytes: Buffer): readonly DerValue[] {
  return [...eachDerValue(bytes)];
}

/** The same for a long list, which is read only as far as the caller asks. */
export function* eachDerValue(bytes: Buffer): Generator<DerValue> {
  for (let at = 0; at < bytes.length;) {
    const tag = bytes[at]!;
    let length = bytes[at + 1] ?? 0x80;
    at += 2;
    if (length >= 0x80) {
      const lengthBytes = length - 0x80;
      if (lengthBytes < 1 || lengthBytes > 4 || at + lengthBytes > bytes.length) throw new MalformedDer('wrong length');
      length = bytes.readUIntBE(at, lengthBytes);
      at += lengthBytes;
    }
    if (at + length > bytes.length) throw new MalformedDer('a value is cut off');
    yield { tag, content: bytes.subarray(at, at + length) };
    at += length;
  }
}

/** Returns the values inside a constructed value. @throws MalformedDer if it has another tag */
export function derChildren(value: DerValue | undefined, tag: number): readonly DerValue[] {
  if (value === undefined || value.tag !== tag) throw new MalformedDer(`expected tag ${tag}`);
  return derValues(value.content);
}

/** Returns an object identifier as text: `2.5.4.3`. */
export function objectIdText(content: Buffer): string {
  const parts: number[] = [];
  let part = 0;
  for (const byte of content) {
    part = part * 128 + (byte & 0x7f);
    if (byte >= 0x80) continue;
    parts.push(part);
    part = 0;
  }
  const first = parts.shift() ?? 0;
  const root = Math.min(2, Math.floor(first / 40));
  return [root, first - root * 40, ...parts].join('.');
}

/** Decodes a string. If its type is unknown, each byte becomes one character. */
export function stringText({ tag, content }: DerValue): string {
  if (tag === Tag.utf8) return content.toString('utf8');
  if (tag === Tag.bmp)
    return Buffer.from(content.subarray(0, content.length & ~1))
      .swap16()
      .toString('utf16le');
  if (tag !== Tag.universal) return content.toString('latin1');
  let text = '';
  for (let at = 0; at + 4 <= content.length; at += 4) {
    const code = content.readUInt32BE(at);
    text += code <= 0x10ffff ? String.fromCodePoint(code) : '\uFFFD';
  }
  return text;
}
