/**
 * A request of Node.js that merges the small chunks of its body. The stream limits the bytes that it buffers, but not
 * their objects: chunks of one byte would take megabytes per connection before the login. Only complete bodies are
 * used, so the delay of a chunk does not matter.
 */
import { IncomingMessage } from 'node:http';

const SMALL_BYTES = 1024;
const MERGED_MAX = 256;

export class MergingRequest extends IncomingMessage {
  private small: Buffer[] = [];

  override push(chunk: Buffer | null): boolean {
    const isSmall = chunk !== null && chunk.length < SMALL_BYTES;
    if (isSmall && this.small.push(chunk) < MERGED_MAX) return true;
    const { small } = this;
    this.small = [];
    const hasRoom = small.length === 0 || super.push(small.length === 1 ? small[0] : Buffer.concat(small));
    return isSmall ? hasRoom : super.push(chunk);
  }
}
