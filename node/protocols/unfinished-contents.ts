/**
 * Limits the memory of partly received messages, for all connections together. A partial message cannot be written to
 * disk, and the rest of it is not read during a memory alarm. Above the limit, the connection with the most bytes is
 * therefore closed. A single message of the maximum size always fits.
 */

/** The default limit, as a fraction of the memory watermark. */
const WATERMARK_SHARE = 0.4;

export interface UnfinishedOwner {
  /** Must close the connection with a resource error that has this text. */
  onUnfinishedOverflow(text: string): void;
}

/** Returns the effective limit. @param setBytes the configured limit, or 0 for the default */
export function unfinishedBytesMax(setBytes: number, watermarkBytes: number, messageBytesMax: number): number {
  const bytes = setBytes === 0 ? Math.floor(WATERMARK_SHARE * watermarkBytes) : setBytes;
  return Math.max(bytes, messageBytesMax);
}

export class UnfinishedContents {
  readonly bytesMax: number;
  private heldBytes = 0;
  private readonly holders = new Set<UnfinishedShare>();

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax;
  }

  get bytes(): number {
    return this.heldBytes;
  }

  /** Records that `share` has changed by `bytes`. Only UnfinishedShare calls this. */
  change(share: UnfinishedShare, bytes: number): void {
    this.heldBytes += bytes;
    if (share.bytes === 0) this.holders.delete(share);
    else this.holders.add(share);
    if (this.heldBytes > this.bytesMax) this.endLargest();
  }

  private endLargest(): void {
    let largest: UnfinishedShare | null = null;
    for (const share of this.holders) if (largest === null || share.bytes > largest.bytes) largest = share;
    if (largest === null) return;
    const held = `messages begun and not complete hold ${this.heldBytes} bytes on this node`;
    const text = `${held}, at most ${this.bytesMax} are possible; ${largest.bytes} are of this connection, the most of any`;
    largest.end(text);
  }
}

/** Counts the bytes of one connection's partly received messages. */
export class UnfinishedShare {
  bytes = 0;
  private readonly contents: UnfinishedContents;
  private readonly owner: UnfinishedOwner;
  private isEnded = false;

  constructor(contents: UnfinishedContents, owner: UnfinishedOwner) {
    this.contents = contents;
    this.owner = owner;
  }

  add(bytes: number): void {
    if (this.isEnded) return;
    this.bytes += bytes;
    this.contents.change(this, bytes);
  }

  remove(bytes: number): void {
    if (bytes > 0) this.add(-bytes);
  }

  /** Subtracts the connection's bytes from the total and closes the connection. */
  end(text: string): void {
    const { bytes } = this;
    this.remove(bytes);
    this.isEnded = true;
    this.owner.onUnfinishedOverflow(text);
  }
}
