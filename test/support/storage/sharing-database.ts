/**
 * Shares pieces on a simulated disk, as `BodyDatabase` does on a real one. The pieces stay under their own keys. Before
 * each commit, it checks that the counts are exact.
 */
import assert from 'node:assert/strict';
import { hash } from 'node:crypto';
import { loadShareBounds } from '../../../storage/bodies/body-start.ts';
import { joinShare, pieceKey, readShare } from '../../../storage/bodies/piece-rows.ts';
import { SharedPieces } from '../../../storage/bodies/shared-pieces.ts';
import { VALUE_HEADER_BYTES } from '../../../storage/database/checksum.ts';
import type { KeyRange, KeyValue, ReadDone, WriteBatch, WriteDone } from '../../../storage/database/key-value.ts';
import { Prefix } from '../../../storage/database/message-keys.ts';
import { keyAfter, readAll } from '../../../storage/database/read-all.ts';
import { WrappedDatabase } from '../wrapped-database.ts';
import type { SimDatabase } from './sim-database.ts';

/** Knows the pieces by their bytes, like the links of a node. */
export function identifier(): (piece: Buffer) => object {
  const known = new Map<string, object>();
  return (piece) => known.getOrInsert(hash('sha1', piece), {});
}

export class SharingDatabase extends WrappedDatabase {
  private readonly disk: SimDatabase;
  readonly pieces: SharedPieces;

  private constructor(disk: SimDatabase, pieces: SharedPieces) {
    super(disk);
    this.disk = disk;
    this.pieces = pieces;
  }

  static async open(disk: SimDatabase): Promise<SharingDatabase> {
    const get = async (key: Buffer) => (await readAll(disk, key, keyAfter(key)))[0]?.value ?? null;
    const pieces = new SharedPieces((keys) => Promise.all(keys.map(get)), await loadShareBounds(disk));
    pieces.isEnabled = true;
    pieces.identify = identifier();
    return new SharingDatabase(disk, pieces);
  }

  override write(batch: WriteBatch, isSync: boolean, done: WriteDone): void {
    this.checkCounts();
    const offers = this.pieces.offersIn(batch);
    const write = (isSynced: boolean): void => {
      batch.fill();
      super.write(batch, isSynced, done);
    };
    if (offers === null) write(isSync);
    else this.pieces.share(batch, offers).then(() => write(isSync || batch.isSync), done);
  }

  override read(range: KeyRange, done: ReadDone): void {
    const joined: KeyValue[] = [];
    let bytes = 0;
    const stored = this.disk.pairsIn(range);
    for (const { key, value } of stored) {
      if (joined.length === range.countMax || bytes > range.bytesMax) break;
      const share = range.isKeysOnly ? null : readShare(key, value);
      const whole = share === null ? { key, value } : joinShare(share, { key, value: this.pieceOf(share.id) });
      joined.push({ key: Buffer.from(key), value: range.isKeysOnly ? Buffer.alloc(0) : Buffer.from(whole.value) });
      bytes += key.length + joined.at(-1)!.value.length;
    }
    super.read({ ...range, countMax: 0 }, (error) => done(error, joined, joined.length === stored.length));
  }

  private checkCounts(): void {
    const rows = (prefix: Prefix): KeyValue[] =>
      this.disk.pairsIn({ from: Buffer.of(prefix), until: Buffer.of(prefix + 1), isReverse: false });
    const idIn = (key: Buffer): string => key.subarray(-16).toString('hex');
    const counts = new Map<string, number>();
    for (const { key, value } of [...rows(Prefix.records), ...rows(Prefix.parts)]) {
      const id = readShare(key, value)?.id;
      if (id !== undefined) counts.set(id, (counts.get(id) ?? 0) + 1);
    }
    const stored = rows(Prefix.pieceCounts).map(
      ({ key, value }) => [idIn(key), value.readUIntBE(VALUE_HEADER_BYTES, 6)] as const,
    );
    assert.deepEqual(new Map(stored), counts, 'a count is the number of shares');
    assert.deepEqual(
      new Set(rows(Prefix.pieces).map(({ key }) => idIn(key))),
      new Set(counts.keys()),
      'each piece has a share',
    );
  }

  private pieceOf(id: string): Buffer {
    const from = pieceKey(id);
    return this.disk.pairsIn({ from, until: keyAfter(from), isReverse: false })[0]?.value ?? Buffer.alloc(0);
  }
}
