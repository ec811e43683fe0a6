/**
 * Guesses which queues get the same bodies as others, so that the remaining queues do not pay for ids and counts. It
 * remembers the checksums of pieces. If a second queue writes one, both share their next pieces. A wrong guess costs
 * only time or space: the first copy of a piece that arrives without warning stays with its queue.
 */

const SLOT_BITS = 19;
/** A hash table with linear probing, of 2 MiB. A slot has the high bits of a checksum, and the tag of its first queue. */
const SLOTS = 2 ** SLOT_BITS;
/** The table is then emptied. A restore writes queue after queue, so it shares only if each has fewer pieces: 24 to 96 GiB. */
const USED_MAX = (3 / 4) * SLOTS;
const TAG_MASK = 0xfff;
/** The pieces that a queue shares after the last sign of a fanout. */
const CREDIT = 64;

export class FanoutGuess {
  private slots: Int32Array | null = null;
  private used = 0;
  private readonly credits = new Uint8Array(TAG_MASK + 1);

  note(queueId: number, checksum: number): void {
    if (this.slots === null || this.used === USED_MAX) [this.slots, this.used] = [new Int32Array(SLOTS), 0];
    const { slots, credits } = this;
    const [high, tag] = [checksum & ~TAG_MASK, tagOf(queueId)];
    // Without the mixing, neighbouring slots would have similar high bits, and match by chance.
    let at = Math.imul(checksum, 0x9e37_79b1) >>> (32 - SLOT_BITS);
    while (slots[at] !== 0 && (slots[at]! & ~TAG_MASK) !== high) at = (at + 1) % SLOTS;
    if (slots[at] === 0) {
      slots[at] = high | tag;
      this.used++;
    } else if (slots[at] !== (high | tag)) credits[tag] = credits[slots[at]! & TAG_MASK] = CREDIT;
  }

  /** Returns whether the queue should share its next piece. */
  take(queueId: number): boolean {
    return this.credits[tagOf(queueId)]! > 0 && this.credits[tagOf(queueId)]!-- > 0;
  }
}

function tagOf(queueId: number): number {
  return 1 + (queueId % TAG_MASK);
}
