/**
 * Limits the connections of one HTTP listener. They must not use up the file descriptors of AMQP clients, links and
 * files. They may use some of the reserved descriptors, so that a node at its connection limit can still be monitored.
 */
import type { DescriptorLimits } from '../../cluster/transport/peer/descriptors.ts';

const CONNECTIONS_MAX = 1000;
const DESCRIPTOR_SHARE_MAX = 1 / 8;

export class HttpRoom {
  private readonly limits: DescriptorLimits;
  private readonly evict: () => boolean;
  private readonly configuredMax: number;
  private count = 0;

  /** @param evict closes one connection; returns false if all are in use */
  constructor(limits: DescriptorLimits, evict: () => boolean, configuredMax = Infinity) {
    this.configuredMax = configuredMax;
    this.limits = limits;
    this.evict = evict;
  }

  get countMax(): number {
    return Math.min(CONNECTIONS_MAX, this.configuredMax, this.limits.total * DESCRIPTOR_SHARE_MAX);
  }

  /** Returns false if the new connection must be closed. Otherwise, `leave` must be called when it has ended. */
  enter(descriptor: number): boolean {
    const { clients, links } = this.limits;
    if (descriptor >= links) return false;
    const isFull = this.count >= this.countMax || descriptor >= (clients + links) / 2;
    if (isFull && !this.evict()) return false;
    this.count++;
    return true;
  }

  leave(): void {
    this.count--;
  }
}
