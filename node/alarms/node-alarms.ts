/**
 * Creates the memory and disk monitors of a node, and connects them to the alarm board, from which the protocols learn
 * about alarms.
 */

import type { TurnQueue } from '../../proto/base/time/turn-queue.ts';
import { type Shortage, shortageOf } from '../../storage/database/key-value.ts';
import { systemRepeater } from '../base/repeaters.ts';
import type { BrokerAlarmBoard } from '../broker/alarms/alarm-board.ts';
import type { Broker } from '../broker/broker.ts';
import type { Basics } from '../config/basics.ts';
import type { NodeStores } from '../stores/stores.ts';
import type { AlarmSetter } from './alarm-setter.ts';
import { DiskMonitor, diskLimit, systemDiskReader } from './disk-monitor.ts';
import { MemoryMonitor, memoryLimits } from './memory-monitor.ts';
import { SystemMemoryReaders } from './process-memory.ts';
import { totalMemoryBytes } from './total-memory.ts';

const SHORTAGE_TEXTS = {
  space: 'the disk is full',
  quota: 'the disk quota is used up',
  descriptors: 'no file descriptor is left',
};

/** Sources of an alarm on the board. */
const MONITOR = 'monitor';
const STORE = 'store';

/** Size of the block cache of one database. */
const DATABASE_CACHE_BYTES = 8 * 1024 * 1024;

export class NodeAlarms {
  readonly memory: MemoryMonitor;
  /** Null for a node without a data directory. */
  readonly disk: DiskMonitor | null;
  /** The memory monitor and tests raise and clear alarms through it. */
  readonly setter: AlarmSetter;
  private readonly board: BrokerAlarmBoard;

  private constructor(memory: MemoryMonitor, disk: DiskMonitor | null, setter: AlarmSetter, board: BrokerAlarmBoard) {
    this.memory = memory;
    this.disk = disk;
    this.setter = setter;
    this.board = board;
  }

  static async start(
    options: Basics & { readonly turn: TurnQueue },
    stores: NodeStores,
    broker: Broker,
  ): Promise<NodeAlarms> {
    const { alarms: board, clientMemory, caches } = broker;
    const { config, clock, log, turn } = options;
    const total = totalMemoryBytes();
    const setter: AlarmSetter = {
      set: (name, isRaised) => (isRaised ? board.raise(name, MONITOR) : board.clear(name, MONITOR)),
      setMemoryCritical: (isCritical) => board.setMemoryCritical(isCritical),
    };
    const limits = memoryLimits(config.values.memoryWatermark, total);
    const readers = new SystemMemoryReaders(databaseBytesMax(stores));
    const memory = new MemoryMonitor(limits, readers, systemRepeater, setter, clientMemory, caches, log);
    let disk: DiskMonitor | null = null;
    if (stores.dataDir !== null) {
      const isSet = config.isSet.has('diskFreeLimit');
      const limit = diskLimit(config.values.diskFreeLimit, isSet, stores.writeBufferBytes, total);
      if (limit.warning !== null) log.warn(limit.warning);
      const reader = systemDiskReader(
        stores.dataDir,
        () => stores.messages.unwrittenBytes + stores.streams.unwrittenBytes,
      );
      disk = new DiskMonitor(limit.bytes, reader, systemRepeater, broker, log);
    }
    let shortage: Shortage = 'space';
    stores.tellSpace({
      onWrite: (bytes) => disk?.onWrite(bytes),
      onNoSpace: (error) => {
        shortage = shortageOf(error) ?? 'space';
        log.error(`${SHORTAGE_TEXTS[shortage]}: publishers are blocked, nothing confirmed is lost`, { error });
        board.raise('disk', STORE);
      },
      onSpaceBack: () => {
        log.info(shortage === 'descriptors' ? 'there are file descriptors again' : 'the disk has space again');
        board.clear('disk', STORE);
      },
    });
    memory.start();
    turn.afterEnd = () => memory.glance(clock.monotonicMs());
    await disk?.start();
    return new NodeAlarms(memory, disk, setter, board);
  }

  /** Returns the names of the raised alarms. */
  names(): readonly string[] {
    return (['memory', 'disk'] as const).filter((resource) => this.board.isRaised(resource));
  }

  stop(): void {
    this.memory.stop();
    this.disk?.stop();
  }
}

/** Returns the native memory that the two databases may use: two write buffers and a cache each. */
function databaseBytesMax({ dataDir, writeBufferBytes }: NodeStores): number {
  return dataDir === null ? 0 : 2 * (2 * writeBufferBytes + DATABASE_CACHE_BYTES);
}
