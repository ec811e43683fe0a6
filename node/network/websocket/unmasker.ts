/**
 * Unmasks large WebSocket frames while they arrive. `ws` would unmask a whole frame in one step, byte by byte.
 *
 * It changes the input in place before `ws` reads it, and sets the key of such a frame to zero, which means no change.
 * It checks nothing, because `ws` closes the connection at an invalid frame. Source: RFC 6455, 5.2 and 5.3.
 */

/** The values in the length field that announce a length of 2 bytes and of 8 bytes. */
const [MEDIUM, LARGE] = [126, 127];
const KEY_BYTES = 4;

export class Unmasker {
  /** The bytes of the current header that have arrived, and the offsets in it of the key and of the payload. */
  private headAt = 0;
  private keyAt = 2;
  private payloadAt = 2;
  private isLarge = false;
  private payloadLeft = 0;
  /** Its highest byte applies to the next byte of the payload. Zero unless the frame is large. */
  private key = 0;

  /** Takes the next bytes of the connection. */
  push(chunk: Buffer): void {
    for (let at = 0; at < chunk.length;) {
      if (this.headAt < this.payloadAt) this.readHead(chunk, at++);
      else {
        const end = Math.min(chunk.length, at + this.payloadLeft);
        if (this.key !== 0) this.unmask(chunk, at, end);
        this.payloadLeft -= end - at;
        if (this.payloadLeft === 0) this.headAt = 0;
        at = end;
      }
    }
  }

  private readHead(chunk: Buffer, at: number): void {
    const byte = chunk[at]!;
    const headAt = this.headAt++;
    if (headAt === 0) return;
    if (headAt === 1) {
      const length = byte & 0x7f;
      this.isLarge = length === LARGE;
      this.keyAt = this.isLarge ? 10 : length === MEDIUM ? 4 : 2;
      this.payloadAt = this.keyAt + (byte >= 0x80 ? KEY_BYTES : 0);
      this.payloadLeft = length < MEDIUM ? length : 0;
      this.key = 0;
    } else if (headAt < this.keyAt) {
      this.payloadLeft = this.payloadLeft * 256 + byte;
    } else if (this.isLarge) {
      this.key = (this.key << 8) | byte;
      chunk[at] = 0;
    }
  }

  private unmask(chunk: Buffer, start: number, end: number): void {
    const view = new DataView(chunk.buffer, chunk.byteOffset, chunk.length);
    let { key } = this;
    let at = start;
    for (; at + KEY_BYTES <= end; at += KEY_BYTES) view.setInt32(at, view.getInt32(at) ^ key);
    for (; at < end; at++) {
      chunk[at]! ^= key >>> 24;
      key = (key << 8) | (key >>> 24);
    }
    this.key = key;
  }
}
