/**
 * The message stores of a simulated node: either replicas in the fast store of the simulator, or everything
 * in the database format of production.
 */
import { isSealed } from '../../../storage/database/checksum.ts';
import { PAUSE_MS, type Patience } from '../../../storage/database/commit-gathering.ts';
import type { CommitMeters } from '../../../storage/database/database.ts';
import type { SpaceWatch } from '../../../storage/database/full-disk.ts';
import type { KeyValueDatabase } from '../../../storage/database/key-value.ts';
import type { CommitProgress } from '../../../storage/database/stall-watch.ts';
import { LevelMessageStore } from '../../../storage/messages/level-message-store.ts';
import { MemoryMessageStore } from '../../../storage/messages/memory-message-store.ts';
import type { MessageStore, MessageStoreEvents } from '../../../storage/messages/message-store.ts';
import { LevelReplicaStore } from '../../../storage/replicas/level-replica-store.ts';
import type { ReplicaStore } from '../../../storage/replicas/replica-store.ts';
import type { SimDisk } from '../../cluster/sim-raft-store.ts';
import { DATABASE_OPTIONS, Space } from '../../storage/support.ts';
import { SharingDatabase } from '../../support/storage/sharing-database.ts';
import { noSpaceError, SimDatabase } from '../../support/storage/sim-database.ts';
import type { Process } from './sim-node.ts';
import { SimReplicas } from './sim-replicas.ts';

export interface SimStores {
  readonly messages: MessageStore;
  readonly replicas: ReplicaStore;
  /** The fast store of the simulator. Null if the node uses the database format. */
  readonly quick: SimReplicas | null;
  readonly progress: CommitProgress;
  /** Null for the fast store. */
  readonly commits: CommitMeters | null;
  /**
   * Ends the process.
   * @param isRunningWritten whether the commit in progress reached the disk
   */
  crash(isPowerLost: boolean, isRunningWritten: boolean): void;
  /** Makes the disk full until it is called with false. Only the database format notices this. */
  setFull(isFull: boolean): void;
}

export interface SimStoreEvents {
  readonly onFatal: (error: Error) => void;
  /** Called when a truncation has removed something from a log. */
  readonly onCut: () => void;
}

/** The disk below the database of production. */
export interface SimMedium extends Omit<MessageStoreEvents, 'onFatal'> {
  readonly database: KeyValueDatabase;
  readonly space: SpaceWatch;
}

interface StoreOptions {
  readonly isLevel: boolean;
  readonly sharesPieces?: boolean;
  readonly mediumOf?: (process: Process) => Promise<SimMedium>;
}

/** The database of a disk, and the function that schedules its answers in the current process. */
interface SimVolume {
  database: SimDatabase;
  schedule: (run: () => void) => void;
}

const volumes = new WeakMap<SimDisk, SimVolume>();

function volumeOf(disk: SimDisk): SimVolume {
  let volume = volumes.get(disk);
  if (volume === undefined) {
    const made: SimVolume = { schedule: () => {}, database: new SimDatabase((run) => made.schedule(run)) };
    volumes.set(disk, (volume = made));
  }
  return volume;
}

export function databaseOf(disk: SimDisk): SimDatabase {
  return volumeOf(disk).database;
}

/** The byte of a value that `sim-damage` changes. */
export const FLIPPED_BYTE = 20;

/** Undoes the damage that is left. A start reads the last records, and would need an operator if one is damaged. */
function mend(database: SimDatabase): void {
  for (let i = 0; i < database.size; i++) {
    if (!isSealed(database.keyAt(i), database.valueAt(i))) database.flip(i, FLIPPED_BYTE);
  }
}

export function openSimStores(
  process: Process,
  options: StoreOptions,
  events: SimStoreEvents,
): SimStores | Promise<SimStores> {
  if (options.isLevel) return openLevel(process, options, events.onFatal);
  const quick = new SimReplicas(process.disk, process.diskSchedule, events.onCut);
  return {
    messages: new MemoryMessageStore(process.turn),
    replicas: quick,
    quick,
    progress: quick,
    commits: null,
    crash: (isPowerLost, isRunningWritten) => quick.crash(isPowerLost, isRunningWritten),
    setFull: () => {},
  };
}

async function openLevel(
  process: Process,
  { mediumOf, sharesPieces }: StoreOptions,
  onFatal: (error: Error) => void,
): Promise<SimStores> {
  const { machine, disk, diskSchedule, turn } = process;
  const volume = volumeOf(disk);
  volume.schedule = inOrder(diskSchedule);
  const { database } = volume;
  const kv = sharesPieces === true ? await SharingDatabase.open(database) : database;
  const space = new SimSpace(process);
  const medium = mediumOf ? await mediumOf(process) : { database: kv, space, onNoSpace() {}, onSpaceBack() {} };
  const patience: Patience = {
    pause: (run) => machine.after(PAUSE_MS, run),
    nowMs: () => process.clock.monotonicMs(),
  };
  const options = { ...DATABASE_OPTIONS, patience };
  const messages = await LevelMessageStore.open(medium.database, turn, { ...medium, onFatal }, medium.space, options);
  const replicas = await LevelReplicaStore.open(medium.database, messages, (delayMs, run) =>
    machine.after(delayMs, run),
  );
  return {
    messages,
    replicas,
    quick: null,
    progress: messages.database,
    commits: messages.database,
    setFull: (isFull) => {
      database.failWrites(isFull ? noSpaceError() : null);
      space.setFull(isFull);
    },
    crash: (isPowerLost, isRunningWritten) => {
      const isAllWritten = !isPowerLost || isRunningWritten;
      volume.database = database.crash(isAllWritten ? Number.POSITIVE_INFINITY : 0);
      mend(volume.database);
    },
  };
}

/** Simulates free space. The node also notices space that was freed before it began to wait. */
class SimSpace extends Space {
  private readonly process: Process;
  private isFull = false;

  constructor(process: Process) {
    super();
    this.process = process;
  }

  setFull(isFull: boolean): void {
    this.isFull = isFull;
    if (!isFull) this.tell();
  }

  override whenWritable(back: () => void): void {
    super.whenWritable(back);
    this.look();
  }

  override whenSpaceBack(back: () => void): void {
    super.whenSpaceBack(back);
    this.look();
  }

  /** If the disk is not full, notifies the waiting callbacks after one simulated second. */
  private look(): void {
    if (!this.isFull) this.process.machine.post(1000, () => this.isFull || this.tell());
  }

  private tell(): void {
    const { writable, back } = this;
    this.writable = null;
    this.back = null;
    writable?.();
    back?.();
  }

  override everySecond(run: () => void): () => void {
    return this.process.timers.every(1000, run);
  }
}

/** Ensures that a database answers in the order of the calls. */
function inOrder(schedule: (run: () => void) => void): (run: () => void) => void {
  const waiting: (() => void)[] = [];
  return (run) => {
    waiting.push(run);
    schedule(() => waiting.shift()!());
  };
}
