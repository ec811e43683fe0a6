/**
 * Limits the client connections of all protocols together, by `connection_max` and by the available file
 * descriptors. At a limit, the oldest connection that has not logged in is closed. If there is none, the new
 * connection is closed at once, so that its client can try another node.
 */
import type { Handshakes } from './handshakes.ts';

export type Shortage = 'descriptors' | 'connections';

export interface RoomLimits {
  /** Limit for the descriptor of a client socket. Every descriptor must be lower. */
  readonly descriptors: number;
  /** `connection_max`; Infinity for none. */
  readonly connections: number;
}

export class ConnectionRoom {
  readonly limits: RoomLimits;
  private readonly handshakes: Pick<Handshakes, 'giveUpOldest'>;
  private readonly onShortage: (shortage: Shortage) => void;
  private connections = 0;
  /** Connections whose descriptor is above the limit. */
  private high = 0;
  /**
   * Number of connections that fitted below the descriptor limit when it was reached. Infinity while there is no
   * shortage.
   */
  private fitting = Infinity;

  /** @param onShortage called for each new connection that replaces another one or is refused */
  constructor(
    limits: RoomLimits,
    handshakes: Pick<Handshakes, 'giveUpOldest'>,
    onShortage: (shortage: Shortage) => void,
  ) {
    this.limits = limits;
    this.handshakes = handshakes;
    this.onShortage = onShortage;
  }

  /** Number of open client sockets, including those that have not logged in. */
  get count(): number {
    return this.connections;
  }

  /**
   * Admits a new socket. Returns false if the caller must close it. After true, the caller must call `leave` as soon as
   * the socket has closed.
   */
  enter(descriptor: number): boolean {
    const isHigh = descriptor >= this.limits.descriptors;
    if (isHigh) this.fitting = this.connections - this.high; // all lower descriptors are in use
    const connectionsMax = Math.min(this.fitting, this.limits.connections);
    if (this.connections >= connectionsMax) {
      this.onShortage(this.connections >= this.limits.connections ? 'connections' : 'descriptors');
      while (this.connections >= connectionsMax) if (!this.handshakes.giveUpOldest()) return false;
    }
    this.connections++;
    if (isHigh) this.high++;
    return true;
  }

  leave(descriptor: number): void {
    this.connections--;
    if (descriptor >= this.limits.descriptors) this.high--;
  }

  /** Updates the limit from the lowest free descriptor. Returns the limit that a new connection would exceed. */
  look(lowestFree: number): Shortage | null {
    if (this.count >= this.limits.connections) return 'connections';
    if (lowestFree >= this.limits.descriptors) return 'descriptors';
    this.fitting = Infinity;
    return null;
  }
}
