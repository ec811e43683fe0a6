/**
 * Searches the unparsed input of a paused connection for connection.close, and for the methods that clients send
 * before it: basic.cancel and channel.close. The input arrives in chunks and starts after the last parsed frame.
 */
import { FRAME_OVERHEAD_BYTES, FrameType } from './frame-parser.ts';
import { MethodId } from './methods.generated.ts';
import { type ProtocolVersion, receivedMethodId } from './versions.ts';

/** Frame header, and ids of class and method. */
const HEAD_BYTES = 11;

/** Returns whether clients send this method, and wait for its answer, before they close a connection. */
export function isClosingStep(methodId: number): boolean {
  return methodId === MethodId.channelClose || methodId === MethodId.basicCancel;
}

export class CloseSearch {
  /** Whether connection.close was found. */
  isFound = false;
  /** The number of bytes before the first closing step, or -1 if none was found. */
  stepAt = -1;
  private frameAt = 0;
  /** The number of bytes searched so far. */
  bytes = 0;
  private readonly head = Buffer.alloc(HEAD_BYTES);
  private headBytes = 0;
  /** The remaining bytes of the current frame after its head. */
  private leftBytes = 0;
  private readonly version: ProtocolVersion;

  constructor(version: ProtocolVersion) {
    this.version = version;
  }

  push(chunk: Buffer): void {
    this.bytes += chunk.length;
    for (let at = 0; at < chunk.length && !this.isFound;) {
      if (this.leftBytes > 0) {
        const skipped = Math.min(this.leftBytes, chunk.length - at);
        this.leftBytes -= skipped;
        at += skipped;
        continue;
      }
      this.head[this.headBytes++] = chunk[at++]!;
      if (this.headBytes === HEAD_BYTES || this.headBytes === this.frameBytes) this.endHead();
    }
  }

  /** The total size of the current frame. For a heartbeat, it is less than HEAD_BYTES. */
  private get frameBytes(): number {
    return this.headBytes < 7 ? Number.POSITIVE_INFINITY : this.head.readUInt32BE(3) + FRAME_OVERHEAD_BYTES;
  }

  private endHead(): void {
    const { head } = this;
    const methodId = head[0] === FrameType.method && this.headBytes === HEAD_BYTES ? head.readUInt32BE(7) : 0;
    this.isFound = receivedMethodId(this.version, methodId) === MethodId.connectionClose && head.readUInt16BE(1) === 0;
    if (this.stepAt < 0 && isClosingStep(methodId)) this.stepAt = this.frameAt;
    this.frameAt += this.frameBytes;
    this.leftBytes = this.frameBytes - this.headBytes;
    this.headBytes = 0;
  }
}
