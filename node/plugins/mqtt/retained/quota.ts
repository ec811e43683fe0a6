/**
 * Limits the number and size of the retained messages of a vhost. Pure.
 *
 * A record is admitted when it reaches the leader, but enters the table only after its commit. The totals therefore
 * count the newest record of each topic, even if it is not committed yet. A size of 0 means that there is no message.
 */

export interface RetainedLimits {
  readonly countMax: number;
  readonly bytesMax: number;
}

export class Quota {
  count = 0;
  bytes = 0;
  private readonly limits: RetainedLimits;
  /** The newest admitted record of each topic, until it is in the table. */
  private readonly incoming = new Map<string, { readonly position: number; readonly bytes: number }>();

  constructor(limits: RetainedLimits) {
    this.limits = limits;
  }

  /**
   * Counts a record, or returns false if it does not fit. A record that needs no additional room always fits.
   * @param position a lower bound for this record's position. It must exceed the positions of all earlier records
   * @param tableBytes size of the topic's record in the table
   */
  admit(topic: string, position: number, tableBytes: number, bytes: number): boolean {
    const before = this.incoming.get(topic)?.bytes ?? tableBytes;
    const isTooMany = before === 0 && this.count >= this.limits.countMax;
    if (bytes > before && (isTooMany || this.bytes + bytes - before > this.limits.bytesMax)) return false;
    this.incoming.set(topic, { position, bytes });
    this.replace(before, bytes);
    return true;
  }

  /** Returns whether an admitted record of the topic is not in the table yet. */
  isIncoming(topic: string): boolean {
    return this.incoming.has(topic);
  }

  /** Called when the record at `position` enters the table or expires. */
  onTableChange(topic: string, position: number, tableBytes: number, bytes: number): void {
    const incoming = this.incoming.get(topic);
    if (incoming !== undefined && incoming.position > position) return;
    this.incoming.delete(topic);
    this.replace(incoming?.bytes ?? tableBytes, bytes);
  }

  private replace(bytesBefore: number, bytesAfter: number): void {
    this.count += Math.sign(bytesAfter) - Math.sign(bytesBefore);
    this.bytes += bytesAfter - bytesBefore;
  }
}
