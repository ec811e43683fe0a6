/**
 * A disk with a capacity, which only deletions free. It has the database of messages, the real `Reserve`, and the files of
 * other programs. A write needs room for all of its values, even if it deletes as many. The metadata takes no space.
 *
 *   [ database | temporary and foreign files | reserve | free: the alarm begins below FREE_LIMIT_BYTES ]
 */
import type { SpoolHandle } from '../../../node/network/input/spool-file.ts';
import type { SpaceWatch } from '../../../storage/database/full-disk.ts';
import type { KeyValueDatabase } from '../../../storage/database/key-value.ts';
import { Reserve } from '../../../storage/directory/reserve.ts';
import { DiskSpaceWatch } from '../../../storage/directory/space-watch.ts';
import type { MessageStoreEvents } from '../../../storage/messages/message-store.ts';
import { noSpaceError } from '../../support/storage/sim-database.ts';
import { databaseOf, type SimMedium } from '../support/sim-broker-stores.ts';
import type { Process, SimNode } from '../support/sim-node.ts';
import { MIB } from './sizes.ts';

/** The setting `disk_free_limit`. */
export const FREE_LIMIT_BYTES = 24 * MIB;
const RESERVE_BYTES = 12 * MIB;

export class SimDrive {
  /** What the database and the foreign files may take before the alarm begins. */
  roomBytes: number;
  foreignBytes = 0;
  /** They end with the process. */
  private readonly temporaryFiles = new Set<Buffer[]>();
  reserveBytes = RESERVE_BYTES;
  readBytesPerMs = Number.POSITIVE_INFINITY;
  /** What a sync takes beyond the delay of the machine's disk. */
  syncMs = 0;
  readBytes = 0;
  writtenBytes = 0;
  /** The alarms of the current process. */
  listener: (Pick<MessageStoreEvents, 'onNoSpace' | 'onSpaceBack'> & { onWrite(bytes: number): void }) | null = null;
  private readonly node: SimNode;

  constructor(node: SimNode, roomBytes: number) {
    this.node = node;
    this.roomBytes = roomBytes;
  }

  get usedBytes(): number {
    const parts = [...this.temporaryFiles].flat();
    return parts.reduce((sum, { length }) => sum + length, databaseOf(this.node.disk).bytes);
  }

  async openTemporary({ machine }: Process): Promise<SpoolHandle> {
    const file: Buffer[] = [];
    const { currentLife } = machine;
    const after = <T>(result: T) => new Promise<T>((resolve) => machine.post(1, () => resolve(result), currentLife));
    this.temporaryFiles.add(file);
    return {
      writev: (parts) =>
        after({ bytesWritten: file[file.push(Buffer.concat(parts).subarray(0, this.freeBytes)) - 1]!.length }),
      read: (into, at, length, from) => after({ bytesRead: Buffer.concat(file).copy(into, at, from, from + length) }),
      close: async () => void this.temporaryFiles.delete(file),
    };
  }

  get freeBytes(): number {
    const capacityBytes = this.roomBytes + RESERVE_BYTES + FREE_LIMIT_BYTES;
    return Math.max(0, capacityBytes - this.usedBytes - this.foreignBytes - this.reserveBytes);
  }

  /** Opens the disk for a new process, as `openDataDir` does. */
  async open(process: Process): Promise<SimMedium> {
    this.listener = null;
    this.temporaryFiles.clear();
    const reserve = new SimReserve(this, process);
    await reserve.prepareStart();
    reserve.whenRestored(() => {});
    const space: SpaceWatch = new DiskSpaceWatch(reserve, '', async () => ({ freedBytes: 0, neededBytes: 0 }));
    return {
      database: this.limited(process),
      space,
      onNoSpace: (error) => this.listener?.onNoSpace(error),
      onSpaceBack: () => this.listener?.onSpaceBack(),
    };
  }

  private limited({ machine, disk }: Process): KeyValueDatabase {
    const database = databaseOf(disk);
    const { currentLife } = machine;
    return {
      write: (batch, isSync, done) => {
        const fits = batch.bytes <= this.freeBytes;
        database.failWrites(fits ? null : noSpaceError());
        const late: typeof done = (error) => machine.post(this.syncMs, () => done(error), currentLife);
        database.write(batch, isSync, isSync && this.syncMs > 0 ? late : done);
        if (fits) this.writtenBytes += batch.bytes;
        this.listener?.onWrite(batch.bytes);
      },
      read: (range, done) =>
        database.read(range, (error, pairs, isEnd) => {
          const bytes = pairs.reduce((sum, { value }) => sum + value.length, 0);
          this.readBytes += bytes;
          machine.post(bytes / this.readBytesPerMs, () => done(error, pairs, isEnd), currentLife);
        }),
      measure: (first, last, done) => database.measure(first, last, done),
      compact: (first, last, done) => database.compact(first, last, done),
      reopen: (done) => database.reopen(done),
      close: (done) => database.close(done),
    };
  }
}

class SimReserve extends Reserve {
  private readonly drive: SimDrive;
  private readonly process: Process;

  constructor(drive: SimDrive, process: Process) {
    super('', async () => drive.freeBytes, RESERVE_BYTES);
    this.drive = drive;
    this.process = process;
  }

  override everySecond(run: () => void): () => void {
    return this.process.timers.every(1000, run);
  }

  protected override async size(): Promise<number> {
    return this.drive.reserveBytes;
  }

  protected override async truncate(bytes: number): Promise<void> {
    this.drive.reserveBytes = bytes;
  }

  protected override async grow(from: number, to: number): Promise<void> {
    if (to - from <= this.drive.freeBytes) this.drive.reserveBytes = to;
  }
}
