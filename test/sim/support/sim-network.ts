/**
 * A network between simulated nodes. Links come up by themselves if nothing blocks them, and deliver frames
 * in order with a delay. They end when a process ends (refused), when nothing arrives for some time
 * (silence), or because of a fault.
 *
 * A partition blocks one or both directions between machines. Data that is sent meanwhile waits like in a
 * kernel's buffer. It arrives if the block ends soon, and is lost with the link otherwise.
 */

import { LargeTraffic } from '../../../cluster/link-pace.ts';
import type { DiskStart } from '../../../cluster/metadata/disk-starts.ts';
import { FEATURE_LEVEL } from '../../../cluster/metadata/features.ts';
import {
  type FrameHandler,
  PEER_QUEUE_LOW_BYTES,
  PEER_QUEUE_REST_BYTES,
  type PeerChannel,
  type PeerIdentity,
  type PeerListener,
  type PeerNetwork,
} from '../../../cluster/peer-network.ts';
import { PIECES_VERSION } from '../../../cluster/transport/peer/link-pieces.ts';
import type { PieceCache } from '../../../cluster/transport/peer/piece-cache.ts';
import { RingQueue } from '../../../proto/base/collections/ring-queue.ts';
import { joinFrame, type OutgoingFrame } from '../../../proto/peer/split-frame.ts';
import type { Random } from '../../fuzz/core/random.ts';
import type { EventList } from './event-list.ts';
import type { SimNode } from './sim-node.ts';
import { SimPieces, simulatedCache } from './sim-pieces.ts';

const CONNECT_EVERY_MS = 25;
const SILENCE_MS = 600;
/** The queue in front of a slow link holds the data of this time. Control frames wait in it too. */
const BOTTLENECK_MS = 200;

interface Waiting {
  readonly channel: PeerChannel;
  readonly frame: Buffer;
}

/** One direction of a link. */
class Direction {
  readonly from: SimEndpoint;
  readonly to: SimEndpoint;
  readonly lastArrivalMs: [number, number] = [0, 0];
  /** The frames in flight on each channel. The times of their events are rounded, and so cannot keep their order. */
  readonly flying = [new RingQueue<Buffer>(), new RingQueue<Buffer>()] as const;
  readonly waiting: Waiting[] = [];
  /** The pieces of the sender's end. Null with an old node. */
  readonly pieces: SimPieces | null;
  /** The time at which a slow link has carried the bulk frames that it has taken. */
  busyUntilMs = 0;
  queuedBytes = 0;
  takenBytes = 0;
  /** Calls of `whenSent`, with the `takenBytes` that they wait for, in ascending order. */
  readonly sends: { readonly dueBytes: number; readonly call: () => void }[] = [];

  constructor(from: SimEndpoint, to: SimEndpoint) {
    this.from = from;
    this.to = to;
    const version = Math.min(from.protocolVersion, to.protocolVersion);
    this.pieces = version < PIECES_VERSION ? null : new SimPieces(from.pieces, version);
  }

  callSends(link: Link): void {
    const { from, to, sends } = this;
    while (sends.length > 0 && sends[0]!.dueBytes <= this.takenBytes) {
      const { call } = sends.shift()!;
      from.post(0, () => {
        if (from.up.get(to.nodeId) === link) call();
      });
    }
  }
}

class Link {
  readonly number: number;
  readonly directions: readonly [Direction, Direction];
  isEnded = false;
  /** The time since which a direction is blocked. -1 while data arrives in both directions. */
  silentSinceMs = -1;

  constructor(number: number, a: SimEndpoint, b: SimEndpoint) {
    this.number = number;
    this.directions = [new Direction(a, b), new Direction(b, a)];
  }

  from(endpoint: SimEndpoint): Direction {
    return this.directions[0].from === endpoint ? this.directions[0] : this.directions[1];
  }
}

/** The network as seen by one process. */
export class SimEndpoint implements PeerNetwork {
  readonly port = 25672;
  readonly machine: SimNode;
  readonly nodeId: string;
  readonly incarnation: number;
  readonly links = new Map<string, Link>();
  readonly listeners: PeerListener[] = [];
  readonly handlers = new Map<number, FrameHandler>();
  /** By node id: the links whose `onLinkUp` was called. */
  readonly up = new Map<string, Link>();
  readonly drains = new Map<string, (() => void)[]>();
  readonly pieces: PieceCache;
  readonly largeTraffic = new LargeTraffic();
  clusterId: () => string | null = () => null;
  starts: readonly DiskStart[] = [];
  protocolVersion = FEATURE_LEVEL;
  receivedBytes = 0;
  judge: (identity: PeerIdentity, starts: readonly DiskStart[]) => string | null = () => null;
  onDiskRefused: (text: string) => void = () => {};
  whySuperseded: (identity: PeerIdentity) => string | null = () => null;
  onSuperseded: (text: string) => void = () => {};
  onPortClosed: (nodeId: string) => void = () => {};
  private readonly network: SimNetwork;
  private readonly life: number;

  constructor(machine: SimNode, network: SimNetwork) {
    this.machine = machine;
    this.life = machine.currentLife;
    this.nodeId = machine.nodeId;
    this.incarnation = machine.incarnation;
    this.network = network;
    this.pieces = simulatedCache(network.linkCount + machine.name.charCodeAt(0));
  }

  get identity(): PeerIdentity {
    const { nodeId, incarnation, machine, protocolVersion } = this;
    const { name, kind } = machine;
    return { nodeId, name, incarnation, version: '1', protocolVersion, clusterId: this.clusterId(), kind };
  }

  /** Runs `run` later in the process that uses this network. */
  post(delayMs: number, run: () => void): void {
    this.machine.post(delayMs, run, this.life);
  }

  subscribe(listener: PeerListener): void {
    this.listeners.push(listener);
  }

  handle(kind: number, handler: FrameHandler): void {
    if (this.handlers.has(kind)) throw new Error(`frame kind ${kind} has a handler`);
    this.handlers.set(kind, handler);
  }

  send(nodeId: string, link: number, channel: PeerChannel, frame: OutgoingFrame<Uint8Array>): boolean {
    const up = this.up.get(nodeId);
    if (up === undefined || up.number !== link) return false;
    const joined = Buffer.from(joinFrame(frame));
    if (channel === 1) this.network.savedBytes += up.from(this).pieces?.onSent(frame, joined) ?? 0;
    this.network.carry(up, up.from(this), channel, joined);
    return true;
  }

  linkOf(nodeId: string): number {
    return this.up.get(nodeId)?.number ?? 0;
  }

  queuedBytes(nodeId: string): number {
    const up = this.up.get(nodeId);
    return up === undefined ? 0 : up.from(this).queuedBytes;
  }

  whenDrained(nodeId: string, call: () => void): void {
    this.drains.getOrInsert(nodeId, []).push(call);
  }

  whenSent(nodeId: string, call: () => void): void {
    const up = this.up.get(nodeId);
    if (up === undefined) return;
    const direction = up.from(this);
    direction.sends.push({ dueBytes: direction.takenBytes + direction.queuedBytes - PEER_QUEUE_REST_BYTES, call });
    direction.callSends(up);
  }
}

export class SimNetwork {
  /** Blocked directions, by names of machines: `from>to`. */
  private readonly blocks = new Set<string>();
  /** The names of machines that reach no other one, whatever `unblock` does. */
  readonly cutOff = new Set<string>();
  /** By name of a machine: the time before which it gets no new link. */
  private readonly linksDelayedUntilMs = new Map<string, number>();
  /** By name of a machine: the rate of each of its links, if it is limited. */
  readonly bytesPerMs = new Map<string, number>();
  private readonly endpoints = new Set<SimEndpoint>();
  private readonly events: EventList;
  private readonly random: Random;
  private lastLink = 0;
  private plannedBreaks = 0;
  delayMs = 0.3;
  longestFlightMs = 0;
  /** Frames that were sent over a slow link keep its rate. The last one arrives at this time. */
  slowUntilMs = 0;
  frameCount = 0;
  /** The bytes that ids of pieces have replaced. */
  savedBytes = 0;
  readonly framesOfKind = new Map<number, number>();
  linkCount = 0;

  constructor(events: EventList, random: Random) {
    this.events = events;
    this.random = random;
    this.turnOver();
  }

  open(machine: SimNode): SimEndpoint {
    const endpoint = new SimEndpoint(machine, this);
    this.endpoints.add(endpoint);
    return endpoint;
  }

  /** Ends all links of a process that has ended. Peers notice this immediately, unless the path is blocked. */
  close(endpoint: SimEndpoint): void {
    this.endpoints.delete(endpoint);
    for (const link of endpoint.links.values()) {
      const direction = link.from(endpoint);
      if (this.isBlocked(direction)) continue; // the other node notices the silence
      this.end(link, true);
      const { to } = direction;
      if (this.isBlocked(link.from(to))) continue; // its check of the port gets no answer
      to.post(this.delayMs * (2 + this.random.below(10)), () => to.onPortClosed(endpoint.nodeId));
    }
    // Nodes that had lost their link before find the port closed at their next check.
    const { machine, nodeId } = endpoint;
    for (const other of this.endpoints) {
      if (other.up.has(nodeId)) continue;
      other.post(1000, () => {
        const isOpen =
          this.canReach(machine.name, other.machine.name) && this.canReach(other.machine.name, machine.name);
        if (isOpen && !machine.isRunning) other.onPortClosed(nodeId);
      });
    }
  }

  block(from: string, to: string): void {
    this.blocks.add(`${from}>${to}`);
  }

  unblock(from: string, to: string): void {
    this.blocks.delete(`${from}>${to}`);
  }

  unblockAll(): void {
    this.blocks.clear();
  }

  /**
   * Ends every link between two machines because of a network fault.
   * @param isReset true if each node sees the link closed by the other end
   */
  breakLink(a: string, b: string, isReset = false): void {
    for (const link of this.links()) {
      const names = [link.directions[0].from.machine.name, link.directions[0].to.machine.name];
      if (names.includes(a) && names.includes(b)) this.end(link, isReset);
    }
  }

  /** Lets new links of a machine wait, as a slow handshake or resolver does. Its existing links keep working. */
  delayNewLinks(name: string, forMs: number): void {
    this.linksDelayedUntilMs.set(name, this.events.nowMs + forMs);
  }

  breakLinkAfter(delayMs: number, a: string, b: string): void {
    this.plannedBreaks++;
    this.events.after(delayMs, () => {
      this.plannedBreaks--;
      this.breakLink(a, b);
    });
  }

  /** Whether all running nodes are linked, and no fault is going to break a link. */
  get isSteady(): boolean {
    const others = this.endpoints.size - 1;
    const isLinked = ({ links, up }: SimEndpoint): boolean => links.size === others && up.size === others;
    return this.plannedBreaks === 0 && [...this.endpoints].every(isLinked);
  }

  canReach(from: string, to: string): boolean {
    if (this.cutOff.has(from) || this.cutOff.has(to)) return false;
    return this.blocks.size === 0 || !this.blocks.has(`${from}>${to}`);
  }

  carry(link: Link, direction: Direction, channel: PeerChannel, frame: Buffer): void {
    this.frameCount++;
    this.framesOfKind.set(frame[0]!, (this.framesOfKind.get(frame[0]!) ?? 0) + 1);
    direction.queuedBytes += channel === 1 ? frame.length : 0;
    if (this.isBlocked(direction) || direction.waiting.length > 0) direction.waiting.push({ channel, frame });
    else this.fly(link, direction, channel, frame);
  }

  private fly(link: Link, direction: Direction, channel: PeerChannel, frame: Buffer): void {
    const delayMs = this.delayMs * (0.5 + this.random.below(100) / 50) + this.waitMs(direction, channel, frame.length);
    const atMs = Math.max(direction.lastArrivalMs[channel], this.events.nowMs + delayMs);
    direction.lastArrivalMs[channel] = atMs;
    this.longestFlightMs = Math.max(this.longestFlightMs, delayMs);
    const flying = direction.flying[channel];
    flying.push(frame);
    direction.to.post(atMs - this.events.nowMs, () => this.arrive(link, direction, channel, flying.shift()!));
  }

  /** Returns the time for which a frame waits because its link is slow. */
  private waitMs(direction: Direction, channel: PeerChannel, bytes: number): number {
    const rate = this.bytesPerMs.get(direction.from.machine.name) ?? this.bytesPerMs.get(direction.to.machine.name);
    if (rate === undefined) return 0;
    const backlogMs = Math.max(0, direction.busyUntilMs - this.events.nowMs);
    if (channel === 0) return Math.min(backlogMs, BOTTLENECK_MS);
    direction.busyUntilMs = this.events.nowMs + backlogMs + bytes / rate;
    this.slowUntilMs = Math.max(this.slowUntilMs, direction.busyUntilMs);
    return backlogMs + bytes / rate;
  }

  private arrive(link: Link, { from, to }: Direction, channel: PeerChannel, frame: Buffer): void {
    const direction = link.from(from);
    if (channel === 1) this.drain(link, direction, frame.length);
    if (to.up.get(from.nodeId) !== link) return;
    const handler = to.handlers.get(frame[0]!);
    if (handler === undefined) throw new Error(`frame of kind ${frame[0]} without a handler`);
    to.receivedBytes += frame.length;
    const parts = link.from(to).pieces?.onArrived(frame);
    handler.onFrame(from.nodeId, link.number, parts?.[0] ?? frame, parts?.[1]);
  }

  private drain(link: Link, direction: Direction, bytes: number): void {
    direction.queuedBytes -= bytes;
    direction.takenBytes += bytes;
    direction.callSends(link);
    const { from, to } = direction;
    if (direction.queuedBytes > PEER_QUEUE_LOW_BYTES || from.up.get(to.nodeId) === undefined) return;
    const calls = from.drains.get(to.nodeId) ?? [];
    from.drains.delete(to.nodeId);
    for (const call of calls) from.post(0, call);
  }

  private turnOver(): void {
    this.connectAll();
    for (const { pieces } of this.endpoints) pieces.expire(this.events.nowMs);
    for (const link of this.links()) this.watch(link);
    this.events.after(CONNECT_EVERY_MS, () => this.turnOver());
  }

  private connectAll(): void {
    const all = [...this.endpoints].filter(
      ({ machine }) => !machine.isPaused && (this.linksDelayedUntilMs.get(machine.name) ?? 0) <= this.events.nowMs,
    );
    for (const [i, a] of all.entries()) {
      for (const b of all.slice(i + 1)) {
        const isOpen = this.canReach(a.machine.name, b.machine.name) && this.canReach(b.machine.name, a.machine.name);
        if (
          isOpen &&
          this.areWelcome(a, b) &&
          !a.links.has(b.nodeId) &&
          !b.links.has(a.nodeId) &&
          this.random.below(3) > 0
        )
          this.connect(a, b);
      }
    }
  }

  /** Returns whether both nodes accept the link. Each of them may refuse it. */
  private areWelcome(a: SimEndpoint, b: SimEndpoint): boolean {
    const isFirstWelcome = this.isWelcome(a, b);
    return this.isWelcome(b, a) && isFirstWelcome;
  }

  /** Does the same as the handshake of real links: a refused node learns the reason. */
  private isWelcome(guest: SimEndpoint, host: SimEndpoint): boolean {
    if (guest.nodeId === host.nodeId) return false;
    if (areOfTwoClusters(guest, host)) {
      const why = host.whySuperseded(guest.identity);
      if (why !== null) guest.post(this.delayMs, () => guest.onSuperseded(why));
      return false;
    }
    const text = host.judge(guest.identity, guest.starts);
    if (text !== null) guest.post(this.delayMs, () => guest.onDiskRefused(text));
    return text === null;
  }

  private connect(a: SimEndpoint, b: SimEndpoint): void {
    const link = new Link(++this.lastLink, a, b);
    this.linkCount++;
    a.links.set(b.nodeId, link);
    b.links.set(a.nodeId, link);
    for (const { from, to } of link.directions) {
      const delayMs = this.delayMs * (1 + this.random.below(3));
      const direction = link.from(from);
      direction.lastArrivalMs.fill(this.events.nowMs + delayMs);
      const protocolVersion = Math.min(from.protocolVersion, to.protocolVersion);
      const peer = { ...from.identity, protocolVersion };
      to.post(delayMs, () => {
        if (link.isEnded) return;
        const former = to.up.get(from.nodeId);
        if (former !== undefined) this.tellDown(to, from.nodeId, former, false);
        to.up.set(from.nodeId, link);
        for (const listener of to.listeners) listener.onLinkUp(peer, link.number);
      });
    }
  }

  /** Ends a link that has been silent for too long. */
  private watch(link: Link): void {
    const isSilent = link.directions.some(
      (direction) => this.isBlocked(direction) || direction.to.machine.isPaused || !this.endpoints.has(direction.to),
    );
    for (const direction of link.directions) if (!this.isBlocked(direction)) this.releaseWaiting(link, direction);
    if (!isSilent) link.silentSinceMs = -1;
    else if (link.silentSinceMs < 0) link.silentSinceMs = this.events.nowMs;
    else if (this.events.nowMs - link.silentSinceMs > SILENCE_MS - this.random.below(100)) this.end(link, false);
  }

  private releaseWaiting(link: Link, direction: Direction): void {
    for (const { channel, frame } of direction.waiting.splice(0)) this.fly(link, direction, channel, frame);
  }

  private end(link: Link, isRefused: boolean): void {
    if (link.isEnded) return;
    link.isEnded = true;
    for (const { from, to } of link.directions) {
      to.links.delete(from.nodeId);
      to.post(this.delayMs, () => {
        if (to.up.get(from.nodeId) === link) this.tellDown(to, from.nodeId, link, isRefused);
      });
    }
  }

  private tellDown(to: SimEndpoint, nodeId: string, link: Link, isRefused: boolean): void {
    link.from(to).pieces?.end();
    to.up.delete(nodeId);
    to.drains.delete(nodeId);
    for (const listener of to.listeners) listener.onLinkDown(nodeId, link.number, isRefused);
  }

  private isBlocked({ from, to }: Direction): boolean {
    return !this.canReach(from.machine.name, to.machine.name);
  }

  private links(): Set<Link> {
    const links = new Set<Link>();
    for (const endpoint of this.endpoints) for (const link of endpoint.links.values()) links.add(link);
    return links;
  }
}

/** Returns whether the two nodes belong to different clusters. The handshake of real links checks this too. */
function areOfTwoClusters(a: SimEndpoint, b: SimEndpoint): boolean {
  const [first, second] = [a.clusterId(), b.clusterId()];
  return first !== null && second !== null && first !== second;
}
