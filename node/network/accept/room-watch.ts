/**
 * Warns while new connections are refused because of `connection_max` or a lack of file descriptors, and reports the
 * number of descriptors in use. It checks every second, and clears a warning after ten seconds without a shortage.
 */
import { closeSync, openSync, readdirSync, statSync } from 'node:fs';
import type { DescriptorLimits } from '../../../cluster/transport/peer/descriptors.ts';
import type { Warnings } from '../../alarms/warnings.ts';
import type { Repeater } from '../../base/repeaters.ts';
import type { ConnectionRoom, Shortage } from './connection-room.ts';

const LOOK_INTERVAL_MS = 1000;
/**
 * A warning is cleared after this many checks without a shortage. One is not enough, because reconnecting clients take
 * each free descriptor.
 */
const CALM_LOOKS = 10;

/** The numbers that RabbitMQ's `status` shows; -1 if unknown. */
export interface DescriptorStatus {
  readonly descriptorLimit: number;
  readonly descriptorsUsed: number;
  /** Maximum number of client sockets. */
  readonly socketLimit: number;
  readonly socketsUsed: number;
}

export interface DescriptorReaders {
  /** Returns the descriptor number that the next file or socket would get, or Infinity if none is left. */
  lowestFree(): number;
  /** Returns the number of descriptors in use, or -1 if it is unknown. */
  used(): number;
}

export class RoomWatch {
  private readonly limits: DescriptorLimits;
  private readonly readers: DescriptorReaders;
  private readonly warnings: Pick<Warnings, 'raise' | 'clear'>;
  private readonly calmLooks: Record<Shortage, number> = { descriptors: CALM_LOOKS, connections: CALM_LOOKS };

  constructor(limits: DescriptorLimits, readers: DescriptorReaders, warnings: Pick<Warnings, 'raise' | 'clear'>) {
    this.limits = limits;
    this.readers = readers;
    this.warnings = warnings;
  }

  /** Starts the checks. Returns the function that stops them. */
  start(room: ConnectionRoom, repeater: Repeater): () => void {
    return repeater.every(LOOK_INTERVAL_MS, () => this.look(room));
  }

  /** Records that a client connection was refused because of a limit. */
  onShortage(shortage: Shortage, room: ConnectionRoom): void {
    this.calmLooks[shortage] = 0;
    this.warnings.raise(`no-room-${shortage}`, this.shortageWarning(shortage, room));
  }

  status(room: ConnectionRoom): DescriptorStatus {
    const { total } = this.limits;
    const used = this.readers.used();
    const others = Math.max(0, used - room.count);
    const socketsMax = Math.min(room.limits.connections, Math.max(0, room.limits.descriptors - others));
    return {
      descriptorLimit: numberOr(total, -1),
      descriptorsUsed: used,
      socketLimit: numberOr(socketsMax, -1),
      socketsUsed: room.count,
    };
  }

  private look(room: ConnectionRoom): void {
    const shortage = room.look(this.readers.lowestFree());
    if (shortage !== null) this.onShortage(shortage, room);
    for (const name of ['descriptors', 'connections'] as const) {
      if (name !== shortage && this.calmLooks[name]++ === CALM_LOOKS - 1) this.warnings.clear(`no-room-${name}`);
    }
  }

  private shortageWarning(shortage: Shortage, room: ConnectionRoom): string {
    if (shortage === 'connections') {
      return `connection_max (${room.limits.connections}) is reached: new connections of clients are closed`;
    }
    const left = this.limits.total - room.limits.descriptors;
    return (
      `new connections of clients are closed: of ${this.limits.total} file descriptors only the ${left} are left that the node needs itself; ` +
      'raise the limit (ulimit -n, LimitNOFILE)'
    );
  }
}

function numberOr(value: number, other: number): number {
  return Number.isFinite(value) ? value : other;
}

const DESCRIPTORS_FOLDER = process.platform === 'linux' ? '/proc/self/fd' : '/dev/fd';

export const systemDescriptors: DescriptorReaders = {
  lowestFree: () => {
    try {
      const descriptor = openSync('/dev/null', 'r');
      closeSync(descriptor);
      return descriptor;
    } catch (error) {
      const isNoneLeft = error instanceof Error && 'code' in error && error.code === 'EMFILE';
      return isNoneLeft ? Infinity : -1; // -1: this system does not report it
    }
  },
  used: () => {
    try {
      // Since Linux 6.2, the size of the folder is the count. Listing it is slow with many connections.
      return statSync(DESCRIPTORS_FOLDER).size || readdirSync(DESCRIPTORS_FOLDER).length - 1; // minus the listing's own
    } catch {
      return -1; // expected: Windows, or no free descriptor
    }
  },
};
