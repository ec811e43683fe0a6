/**
 * The files of streams on a simulated disk. It knows which bytes and names are synced, and can show what a power
 * failure leaves: any part of the unsynced bytes, and any subset of the unsynced changes of names.
 *
 * A call takes effect when its callback runs, which the owner decides. The disk can be full, and can fail.
 */
import type { Done, Files } from '../../../storage/segments/files.ts';

/** Unsynced bytes reach the disk in pieces of this size, in any order. */
const SECTOR_BYTES = 64;

interface Inode {
  /** Replaced by each write, never changed. */
  bytes: Buffer;
  syncedBytes: number;
}

interface NameChange {
  readonly from: string | null;
  readonly to: string | null;
  readonly inode: Inode;
}

export type FileCall = 'read' | 'write' | 'sync' | 'move';

export function fault(code: string): Error {
  return Object.assign(new Error(`${code}: simulated fault`), { code });
}

export class SimFiles implements Files {
  readonly path = 'streams';
  capacityBytes = Number.POSITIVE_INFINITY;
  /** Returns the error with which a call fails, or null. */
  faultOf: (call: FileCall, name: string | null) => Error | null = () => null;
  readonly counts: Record<FileCall, number> = { read: 0, write: 0, sync: 0, move: 0 };
  readBytes = 0;
  private readonly defer: (run: () => void) => void;
  private names = new Map<string, Inode>();
  private syncedNames = new Map<string, Inode>();
  private changes: NameChange[] = [];
  private markers = 0;

  /** @param defer runs a call later */
  constructor(defer: (run: () => void) => void) {
    this.defer = defer;
  }

  /**
   * Returns the disk as the next process finds it.
   * @param random returns a number below 1 for each choice of a power failure. Null if only the process has ended
   */
  afterCrash(defer: (run: () => void) => void, random: (() => number) | null): SimFiles {
    const names = new Map(random === null ? this.names : this.syncedNames);
    for (const { from, to, inode } of this.changes) {
      if (random === null || random() < 0.5) continue;
      if (from !== null && names.get(from) === inode) names.delete(from);
      if (to !== null) names.set(to, inode);
    }
    const next = new SimFiles(defer);
    for (const [name, inode] of names) next.names.set(name, random === null ? { ...inode } : torn(inode, random));
    next.syncedNames = new Map(next.names); // as `DiskFiles.open` does
    next.markers = this.markers;
    return next;
  }

  get usedBytes(): number {
    return [...this.names.values()].reduce((sum, { bytes }) => sum + bytes.length, 0);
  }

  /** Replaces a file on the disk with the result of `change`, which gets a copy. Null deletes the file. */
  damage(name: string, change: (bytes: Buffer) => Buffer | null): void {
    const bytes = change(Buffer.from(this.names.get(name)?.bytes ?? []));
    const inode = bytes === null ? null : { bytes, syncedBytes: bytes.length };
    for (const names of [this.names, this.syncedNames]) {
      if (inode === null) names.delete(name);
      else names.set(name, inode);
    }
  }

  list(): ReadonlyMap<string, number> {
    return new Map([...this.names].map(([name, { bytes }]) => [name, bytes.length]));
  }

  readNow(name: string, at: number, bytes: number): Buffer | Error {
    this.counts.read++;
    const result =
      this.faultOf('read', name) ?? this.names.get(name)?.bytes.subarray(at, at + bytes) ?? fault('ENOENT');
    if (!(result instanceof Error)) this.readBytes += result.length;
    return result;
  }

  read(name: string, at: number, bytes: number, done: (result: Buffer | Error) => void): void {
    this.defer(() => done(this.readNow(name, at, bytes)));
  }

  write(name: string, at: number, buffers: readonly Buffer[], done: Done): void {
    this.call('write', name, done, () => {
      const inode = at === 0 ? this.create(name) : this.names.get(name);
      if (inode === undefined) return fault('ENOENT');
      const whole = Buffer.concat([inode.bytes.subarray(0, at), ...buffers]);
      const bytesMax = inode.bytes.length + Math.max(0, this.capacityBytes - this.usedBytes);
      inode.bytes = whole.subarray(0, Math.min(whole.length, bytesMax));
      return whole.length > bytesMax ? fault('ENOSPC') : null;
    });
  }

  sync(name: string | null, done: Done): void {
    this.call('sync', name, done, () => {
      if (name === null) {
        this.syncedNames = new Map(this.names);
        this.changes = [];
        return null;
      }
      const inode = this.names.get(name);
      if (inode !== undefined) inode.syncedBytes = inode.bytes.length;
      return inode === undefined ? fault('ENOENT') : null;
    });
  }

  move(name: string, to: string | null, done: Done): void {
    this.call('move', name, done, () => {
      const inode = this.names.get(name);
      if (inode === undefined) return null;
      this.names.delete(name);
      if (to !== null) this.names.set(to, inode);
      this.changes.push({ from: name, to, inode });
      return null;
    });
  }

  newMarker(): number {
    return 0xa5b6_0000_0000 + ++this.markers;
  }

  private create(name: string): Inode {
    const inode = this.names.get(name) ?? { bytes: Buffer.alloc(0), syncedBytes: 0 };
    if (!this.names.has(name)) this.changes.push({ from: null, to: name, inode });
    this.names.set(name, Object.assign(inode, { bytes: Buffer.alloc(0), syncedBytes: 0 }));
    return inode;
  }

  private call(call: FileCall, name: string | null, done: Done, act: () => Error | null): void {
    this.counts[call]++;
    this.defer(() => done(this.faultOf(call, name) ?? act()));
  }
}

function torn({ bytes: written, syncedBytes }: Inode, random: () => number): Inode {
  if (syncedBytes === written.length) return { bytes: written, syncedBytes };
  const length = random() < 0.5 ? written.length : syncedBytes + Math.floor(random() * (written.length - syncedBytes));
  const bytes = Buffer.from(written.subarray(0, length));
  const lostShare = random() < 0.5 ? 0 : random() / 2;
  for (let at = syncedBytes; at < length; at += SECTOR_BYTES) {
    if (random() < lostShare) bytes.fill(0, at, Math.min(length, at + SECTOR_BYTES));
  }
  return { bytes, syncedBytes: length };
}
