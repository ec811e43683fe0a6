/**
 * Counts what connections hold, by vhost, and charges it to the account. They may use most of the room that the other
 * holders leave, and a third of the account in any case.
 *
 *   kept    open transactions, and the replies of a client that has stalled. Only their client can free them
 *   input   messages that arrive, or wait for their connection, and other replies. They go to files, or pause their
 *           publisher, before they reach a limit
 *   file    the parts of such messages that are in temporary files
 *
 * Above a limit, the largest holder of the largest vhost is refused, whichever holder has grown.
 */
import { Claim } from '../base/claim.ts';
import type { Limits } from '../base/limits.ts';
import { type NodeShares, RESERVE_SHARE, type Share } from '../base/shares.ts';

/** The connections of each vhost may hold this much input, whatever the others do. */
const SPARE_BYTES_MIN = 1024 * 1024;
/** A holder with less is never a large one. */
const LARGE_HOLDER_BYTES_MIN = 64 * 1024;

type Use = 'kept' | 'input' | 'file';
type Measure = 'kept' | 'bytes' | 'file';
type ClientLimits = Pick<Limits, 'sharedBytesMax' | 'clientBytesMax' | 'messageBytesMax'>;

export interface HolderOwner {
  /** Must discard what the holder has, and tell the client this text. */
  onMemoryRefused(text: string): void;
}

class Tally {
  kept = 0;
  input = 0;
  file = 0;

  /** The bytes in memory. */
  get bytes(): number {
    return this.kept + this.input;
  }
}

export class Tenant extends Tally {
  readonly claim: Claim;

  constructor(vhost: Share) {
    super();
    this.claim = new Claim(vhost);
  }
}

export class ClientMemory extends Tally {
  readonly limits: ClientLimits;
  private readonly shares: NodeShares;
  private readonly tenants = new WeakMap<Share, Tenant>();
  private readonly holders = new Set<MemoryHolder>();
  private chargedBytes = 0;

  constructor(shares: NodeShares, limits: ClientLimits) {
    super();
    this.shares = shares;
    this.limits = limits;
  }

  get bytesMax(): number {
    const { clientBytesMax, sharedBytesMax } = this.limits;
    const leftBytes = this.shares.roomBytes + this.chargedBytes;
    return clientBytesMax || Math.floor(Math.max(sharedBytesMax / 3, (leftBytes * 7) / 8));
  }

  /** @param vhost empty for the clients that have not logged in */
  tenantOf(vhost: string): Tenant {
    return this.tenants.getOrInsertComputed(this.shares.ofVhost(vhost), (share) => new Tenant(share));
  }

  /** Only MemoryHolder calls this. */
  change(holder: MemoryHolder, use: Use, bytes: number): void {
    holder[use] += bytes;
    holder.tenant[use] += bytes;
    this[use] += bytes;
    if (use !== 'file') this.chargedBytes += holder.tenant.claim.add(bytes);
    if (holder.bytes + holder.file === 0) this.holders.delete(holder);
    else this.holders.add(holder);
    if (bytes <= 0 || use === 'file') return;
    const { bytesMax } = this;
    if (use === 'kept') this.refuseAbove('kept', bytesMax, 'open transactions and unread replies');
    this.refuseAbove('bytes', bytesMax + this.limits.messageBytesMax, 'connections');
  }

  /** The last resort if connections keep the memory alarm from ending. */
  refuseHalf(): void {
    this.refuseAbove('bytes', Math.floor(this.bytes / 2), 'the memory alarm does not end: connections');
  }

  /** @param what begins the text of the refusal */
  refuseAbove(measure: Measure, bytesMax: number, what: string): void {
    while (this[measure] > bytesMax) {
      const largest = this.holders.values().reduce((most, holder) => {
        const excess = holder.tenant[measure] - most.tenant[measure] || holder[measure] - most[measure];
        return excess > 0 ? holder : most;
      });
      const held = `${what} hold ${this[measure]} bytes on this node, at most ${bytesMax} are possible`;
      largest.refuse(`${held}; this client has ${largest[measure]}, the most in the vhost that has most`);
    }
  }
}

/** Counts the bytes of one connection, or of one transaction. */
export class MemoryHolder extends Tally {
  readonly vhost: string;
  readonly tenant: Tenant;
  private readonly memory: ClientMemory;
  private readonly owner: HolderOwner;
  private isEnded = false;

  constructor(memory: ClientMemory, vhost: string, owner: HolderOwner) {
    super();
    this.memory = memory;
    this.vhost = vhost;
    this.tenant = memory.tenantOf(vhost);
    this.owner = owner;
  }

  /** Input that could also be elsewhere stays in memory only while its vhost holds less than remains free. */
  get hasSpareRoom(): boolean {
    return this.tenant.bytes < Math.max(SPARE_BYTES_MIN, this.memory.bytesMax - this.memory.bytes);
  }

  /** True if less than an eighth is free, and it holds more than that rest. This is the rule of the account. */
  get isLargeHolder(): boolean {
    const { bytesMax, bytes } = this.memory;
    const freeBytes = bytesMax - bytes;
    return freeBytes < RESERVE_SHARE * bytesMax && this.bytes > Math.max(LARGE_HOLDER_BYTES_MIN, freeBytes);
  }

  get isBeyondShare(): boolean {
    return !this.hasSpareRoom && this.memory.bytes >= this.memory.bytesMax;
  }

  /** May refuse this owner or others before it returns. @param bytes negative to release them */
  add(use: Use, bytes: number): void {
    if (bytes !== 0 && !this.isEnded) this.memory.change(this, use, bytes);
  }

  /** Releases all bytes, and counts no further ones. */
  end(): void {
    for (const use of ['kept', 'input', 'file'] as const) this.add(use, -this[use]);
    this.isEnded = true;
  }

  refuse(text: string): void {
    if (this.isEnded) return;
    this.end();
    this.owner.onMemoryRefused(text);
  }
}
