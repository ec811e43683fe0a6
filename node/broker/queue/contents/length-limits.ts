/** The limits on a queue's ready messages: x-max-length and x-max-length-bytes (behaviour 128). */
import type { QueueSettings } from '../settings/arguments.ts';

const NONE = Number.POSITIVE_INFINITY;

export class LengthLimits {
  /** A field instead of a getter, because every publish reads it. */
  isSet = false;
  private countMax = NONE;
  private bytesMax = NONE;

  configure({ maxLength, maxBytes }: QueueSettings): void {
    this.countMax = maxLength ?? NONE;
    this.bytesMax = maxBytes ?? NONE;
    this.isSet = maxLength !== null || maxBytes !== null;
  }

  /**
   * Returns whether a queue of this size exceeds a limit.
   * @param bytes the total size of the message bodies
   */
  isOver(count: number, bytes: number): boolean {
    return count > this.countMax || bytes > this.bytesMax;
  }
}
