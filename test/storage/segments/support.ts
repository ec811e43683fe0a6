/** A store of streams on a simulated disk, whose events the test runs one by one, and builders of entries. */
import assert from 'node:assert/strict';
import { TurnQueue } from '../../../proto/base/time/turn-queue.ts';
import { Operation } from '../../../proto/entry/operation.ts';
import { ENTRY_HEAD_BYTES, type EntryKey, EntryKind, writeEntryHead } from '../../../proto/stream/entry.ts';
import type { Finding } from '../../../storage/directory/scrub.ts';
import type { ReplicaLogListener, StoredEntry } from '../../../storage/replicas/replica-store.ts';
import { scrubStreams } from '../../../storage/segments/scrub-streams.ts';
import { SegmentStore, type StreamsExpected } from '../../../storage/segments/segment-store.ts';
import type { StreamLog } from '../../../storage/segments/stream-log.ts';
import { SimFiles } from '../../support/storage/sim-files.ts';

export const STREAM = 7;
/** The size of a record of a publish without its entry. */
export const RECORD_HEAD_BYTES = 42;

/** Returns an entry whose keys rise with the position: ten offsets each, and one millisecond for three entries. */
export function entryAt(position: number, { bytes = 100, beginsSegment = false, epoch = 1 } = {}): Buffer {
  const entry = Buffer.alloc(Math.max(bytes, ENTRY_HEAD_BYTES), `${epoch}/${position} `);
  const kind = beginsSegment ? EntryKind.snapshot : EntryKind.chunk;
  const keys = { endOffset: 10 * (position + 1), timeMs: Math.floor(position / 3), endBytes: 100 * (position + 1) };
  writeEntryHead(entry, { kind, hasMore: false, hasMessageTime: false, part: 0, snapshotAt: 0, ...keys });
  return entry;
}

export class Listener implements ReplicaLogListener {
  /** The last position that was reported, or null. */
  stored: number | null = null;
  canRepair = false;
  readonly damage: string[] = [];
  readonly reads: (readonly [first: number, last: number, positions: number[]] | 'failed')[] = [];

  onWriting(): void {}

  onStored(position: number): void {
    this.stored = position;
  }

  onRead(first: number, last: number, entries: readonly StoredEntry[]): void {
    this.reads.push([first, last, entries.map(({ position }) => position)]);
  }

  onDamaged(text: string): boolean {
    this.damage.push(text);
    return this.canRepair;
  }

  onReadFailed(): void {
    this.reads.push('failed');
  }
}

export interface Start {
  readonly after?: SimFiles;
  /** The choices of a power failure. Without them, only the process has ended. */
  readonly random?: (() => number) | null;
  readonly acceptDamage?: boolean;
  readonly queueId?: number;
  readonly expected?: StreamsExpected;
}

export class Bench {
  readonly files: SimFiles;
  readonly store: SegmentStore;
  /** What the store has reported, each with the name of its event in front. */
  readonly told: string[] = [];
  /** The ends of turns and the calls of the disk that have not run yet. */
  readonly events: (() => void)[] = [];
  listener = new Listener();
  log: StreamLog;

  /** @throws DamageError */
  constructor({ after, random = null, acceptDamage = false, queueId = STREAM, expected }: Start = {}) {
    const defer = (run: () => void): void => void this.events.push(run);
    this.files = after?.afterCrash(defer, random) ?? new SimFiles(defer);
    this.store = new SegmentStore(
      this.files,
      new TurnQueue(defer),
      {
        acceptDamage,
        onLoss: (text) => this.told.push(`loss: ${text}`),
        onDamage: (text) => this.told.push(`damage: ${text}`),
        onNoSpace: () => this.told.push('no space'),
        onFatal: (error) => this.told.push(`fatal: ${error.message}`),
      },
      expected,
    );
    this.log = this.store.open(queueId, this.listener);
  }

  /** Runs events until none is left. */
  drain(): this {
    while (this.events.length > 0) this.events.shift()!();
    return this;
  }

  tick(): this {
    this.store.tick();
    return this.drain();
  }

  /** Appends the positions from `first` to `last`, and writes them. Every `segmentLength`th one begins a segment. */
  append(first: number, last: number, { bytes = 100, segmentLength = Number.POSITIVE_INFINITY } = {}): this {
    for (let position = first; position <= last; position++) {
      const entry = entryAt(position, { bytes, beginsSegment: position % segmentLength === 0 });
      this.log.append(Operation.publish(1, position, true, 0, 0, entry));
    }
    return this.drain();
  }

  /** Commits and saves the log. */
  save(watermark: number): this {
    this.log.commit(watermark, []);
    return this.tick();
  }

  read(first: number, last: number, bytesMax = 1_000_000): readonly StoredEntry[] | null {
    return this.result((done) => this.log.readEntries(first, last, bytesMax, done));
  }

  find(key: EntryKey, value: number, last: number): number {
    return this.result((done) => this.log.find(key, value, last, done));
  }

  /** Returns the live entries. @throws if a read fails */
  readAll(): Map<number, Buffer> {
    const all = new Map<number, Buffer>();
    for (let next = 0; ;) {
      const entries = this.read(next, Number.MAX_SAFE_INTEGER);
      assert.ok(entries !== null, this.told.join());
      if (entries.length === 0) return all;
      for (const { position, entry } of entries) all.set(position, entry);
      next = entries.at(-1)!.position + 1;
    }
  }

  get names(): string[] {
    return [...this.files.list().keys()].sort();
  }

  private result<T>(start: (done: (result: T) => void) => void): T {
    const results: T[] = [];
    start((result) => results.push(result));
    assert.equal(results.length, 0, 'a callback never runs inside the call');
    this.drain();
    assert.equal(results.length, 1);
    return results[0]!;
  }
}

export async function scrubbed(bench: Bench): Promise<Finding[]> {
  const findings: Finding[] = [];
  let isDone = false;
  const listener = { onRead: () => Promise.resolve(), onFinding: (finding: Finding) => findings.push(finding) };
  const scrub = scrubStreams(bench.store, listener).finally(() => {
    isDone = true;
  });
  while (!isDone) await Promise.resolve(bench.drain());
  await scrub;
  return findings;
}

export function range(first: number, last: number): number[] {
  return Array.from({ length: last - first + 1 }, (_, i) => first + i);
}

/** Returns a change for `SimFiles.damage`. @param at counts from the end if it is negative */
export function flip(at: number): (bytes: Buffer) => Buffer {
  return (bytes) => {
    bytes[at < 0 ? bytes.length + at : at]! ^= 0x10;
    return bytes;
  };
}
