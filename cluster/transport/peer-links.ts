/**
 * The network between nodes. It keeps one link to each other node, if at least one of the two knows the other's
 * address.
 *
 *   dialers (one per address) --+--> candidates --> adoption --> the link with a node --> handlers by frame kind
 *   listener -----> pairing ----+
 *
 * A link goes down when the other end closes it, announces its end, or is silent. Both ends send something
 * every 300 ms, and end the link after 600 ms of silence (1,200 ms soon after such an end). These time-outs grow
 * with the node time-out. Data that arrived while this process was paused is read before the silence is measured.
 *
 * This class does not know the members: `judge` refuses nodes that are not.
 *
 * Source: docs/internals/cluster-links.md; docs/internals/replication.md, rule repeat-in-order.
 */

import type { Socket } from 'node:net';
import { invariant, isChecking } from '../../proto/base/invariant.ts';
import type { Clock } from '../../proto/base/time/clock.ts';
import type { TurnQueue } from '../../proto/base/time/turn-queue.ts';
import { FRAME_HEADER_BYTES, FRAME_KIND_FIRST } from '../../proto/peer/frame-kinds.ts';
import { headOf, type OutgoingFrame } from '../../proto/peer/split-frame.ts';
import type { MetadataTables } from '../metadata/definitions.ts';
import type { DiskStart } from '../metadata/disk-starts.ts';
import {
  type FrameHandler,
  LINK_FRAME_BYTES_MAX,
  PEER_QUEUE_LOW_BYTES,
  PEER_QUEUE_REST_BYTES,
  type PeerChannel,
  type PeerIdentity,
  type PeerListener,
  type PeerNetwork,
} from '../peer-network.ts';
import type { Timers } from '../time/timers.ts';
import { addressText, type PeerAddress } from './peer/address.ts';
import { Adoption } from './peer/adoption.ts';
import { type OwnNode, PeerConnections } from './peer/connections.ts';
import { DrainCallbacks } from './peer/drain-callbacks.ts';
import type { Resolve } from './peer/host-lookup.ts';
import { LinkHealth } from './peer/link-health.ts';
import { SentCounts } from './peer/outbox.ts';
import type { LinkEnd, LinkHost, PeerLink } from './peer/peer-link.ts';
import { PieceCache } from './peer/piece-cache.ts';
import type { PeerLog } from './peer/refusal-log.ts';
import { isQuiet, type Refusal } from './peer/refusals.ts';
import type { PeerTls } from './peer/tls.ts';

export interface PeerLinksOptions {
  readonly node: OwnNode;
  readonly cookie: string;
  /** A second cookie that is accepted from nodes that dial this one. */
  readonly secondaryCookie?: string | null;
  /** Null: other nodes can't dial this one. */
  readonly listen: { readonly host: string | null; readonly port: number } | null;
  /** The setting `cluster.encryption`, for links without `tls`. */
  readonly encryption: boolean;
  readonly tls: PeerTls | null;
  /** If true, a node with `tls` also accepts links without a certificate, and dials without it after it has failed. */
  readonly allowsPlain?: boolean;
  /** Default: the resolver of the system. */
  readonly resolve?: Resolve;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly turn: TurnQueue;
  /** 0 <= x < 1. Spreads retries. */
  readonly random: () => number;
  /**
   * Returns why a link with this node is refused, or null if it is allowed. The node has proved that it knows the
   * cookie. It can still be refused because its name belongs to another disk, or because it was removed. The text is
   * one sentence that makes sense in the logs of both nodes.
   *
   * @param starts the starts of its disk (see disk-starts.ts)
   */
  readonly judge: (identity: PeerIdentity, starts: readonly DiskStart[]) => string | null;
  /**
   * Called when the `judge` of a node that knows the cookie refuses this one. Returns true to suppress the log line.
   */
  readonly onDiskRefused?: (text: string) => boolean;
  /**
   * Checks a node of another cluster. If a member of this cluster has the same name but another disk, returns why that
   * node must not serve clients. Otherwise returns null.
   */
  readonly whySuperseded?: (identity: PeerIdentity) => string | null;
  /** Called when another cluster reports that this node's disk was replaced. Returns true to suppress the log line. */
  readonly onSuperseded?: (text: string) => boolean;
  /** Called instead of a log line, each time a link is refused because the nodes belong to different clusters. */
  readonly onOtherCluster?: (peer: OwnNode) => void;
  /** Called each time a dialed node refuses a link because it has `isBrokerStopped`. */
  readonly onStoppedMember?: (peer: OwnNode) => void;
  /** Called after `onLinkDown`, if the other node has announced that it stops. */
  readonly onFarewell?: (nodeId: string) => void;
  /** Returns the latest round trip on the link with a node. Long ones extend its time-outs. */
  readonly roundTripMsOf?: (nodeId: string) => number;
  /** If true, every node that knows the cookie is told that this member is stopped, and gets no link. */
  readonly isBrokerStopped?: boolean;
  /** Takes over connections of warrenctl to the port. */
  readonly onTool?: ((socket: Socket) => void) | null;
  readonly log: PeerLog;
  readonly timings?: Partial<PeerTimings>;
}

export interface PeerTimings {
  /** Time from the first byte until the link is up. */
  readonly handshakeMs: number;
  /** Interval of signs of life. */
  readonly lifeMs: number;
  /** How long a link may be silent. */
  readonly silenceMs: number;
  /** How long the bulk connection may deliver nothing while data is outstanding. */
  readonly stalledMs: number;
  /** How long the probes of a new link may take. */
  readonly provingMs: number;
  /** Maximum number of incoming connections that have not proved that they know the cookie. */
  readonly pendingMax: number;
  /** A link gets new keys after this much traffic. RFC 8446, 5.5 allows about 390 GB. */
  readonly keyBytesMax: number;
}

const usualTimings: PeerTimings = {
  handshakeMs: 5000,
  lifeMs: 300,
  silenceMs: 600,
  stalledMs: 1000,
  provingMs: 1500,
  pendingMax: 64,
  keyBytesMax: 64e9,
};

/**
 * Returns the time-outs of links for a `patienceOf` the node time-out. Signs of life keep their interval, because the
 * other node may have a shorter time-out.
 */
export function linkTimings(patience: number): Partial<PeerTimings> {
  const scaled = (name: keyof PeerTimings): number => Math.round(usualTimings[name] * patience);
  return {
    handshakeMs: scaled('handshakeMs'),
    silenceMs: scaled('silenceMs'),
    stalledMs: scaled('stalledMs'),
    provingMs: scaled('provingMs'),
  };
}

/** Maximum time that `stop` waits for its farewell messages to be sent. */
const TOLD_WITHIN_MS = 500;

export class PeerLinks implements PeerNetwork, LinkHost {
  readonly turn: TurnQueue;
  readonly sent = { control: new SentCounts(), bulk: new SentCounts() };
  readonly pieces = new PieceCache();
  private readonly options: PeerLinksOptions;
  private readonly connections: PeerConnections;
  private readonly adoption: Adoption;
  private readonly health: LinkHealth;
  private readonly drains: DrainCallbacks;
  private readonly listeners: PeerListener[] = [];
  private readonly handlers: (FrameHandler | null)[] = new Array<FrameHandler | null>(256).fill(null);
  private readonly linkByNode = new Map<string, PeerLink>();
  private lastNumber = 0;
  private isStopped = false;

  constructor(options: PeerLinksOptions) {
    const timings = { ...usualTimings, ...options.timings };
    this.options = options;
    this.turn = options.turn;
    this.drains = new DrainCallbacks(options.turn);
    this.adoption = new Adoption({
      ownNodeId: options.node.nodeId,
      linkWith: (nodeId) => this.linkByNode.get(nodeId) ?? null,
      isCandidate: (nodeId, linkToken) => this.connections.isCandidate(nodeId, linkToken),
      takeUp: (link) => this.takeUp(link),
    });
    this.health = new LinkHealth(
      options.clock,
      timings,
      this.linkByNode,
      { name: options.node.name, log: options.log },
      options.roundTripMsOf,
    );
    this.connections = new PeerConnections(options, timings, {
      linkWith: (nodeId) => this.linkByNode.get(nodeId),
      host: this,
      onReady: (link) => this.adoption.consider(link),
    });
  }

  /** The port at which others reach this node. 0 before `start`, or if it does not listen. */
  get port(): number {
    return this.connections.port;
  }

  /** True while the first attempt to link with some address has neither succeeded nor failed. */
  get isAwaitingAnswers(): boolean {
    return this.connections.isAwaitingAnswers;
  }

  /** See `LinkHealth`. */
  get transitMs(): number {
    return this.health.transitMs;
  }

  /** Names a dialed node that has answered as a member of a cluster but has no link, and the reason. Null: none. */
  get refusingMember(): string | null {
    return this.connections.refusingMember;
  }

  /** Returns why the node with this name has no link although it answers at its address, or null. */
  refusalOf(name: string): Refusal | null {
    return this.connections.refusalOf(name);
  }

  /**
   * Starts to listen, and to dial the addresses of `setPeers`.
   * @throws Error if the port is in use
   */
  async start(): Promise<void> {
    await this.connections.start();
    this.health.start(this.options.timers);
  }

  /** Tells the other nodes that this process stops. The listeners of this node are not called. */
  async stop(): Promise<void> {
    if (this.isStopped) return;
    this.isStopped = true;
    this.health.stop();
    this.drains.stop();
    const links = [...this.linkByNode.values()];
    const text = `${this.options.node.name} is stopping`;
    let timer: NodeJS.Timeout | null = null;
    await Promise.race([
      Promise.all(links.map((link) => new Promise<void>((onTold) => link.end('stopping', text, { onTold })))),
      new Promise<void>((resolve) => {
        timer = setTimeout(resolve, TOLD_WITHIN_MS);
      }),
    ]);
    if (timer !== null) clearTimeout(timer);
    await this.connections.stop();
  }

  /** Replaces the addresses to dial. Existing links stay. */
  setPeers(addresses: readonly PeerAddress[]): void {
    this.connections.setPeers(addresses);
  }

  /** Replaces the certificates for new links in both directions. Existing links continue. */
  renewTls(tls: PeerTls): void {
    this.connections.renewTls(tls);
  }

  /** Sets what this node presents in later handshakes. */
  setCluster({ clusterId, featureLevel = 0 }: MetadataTables['cluster']): void {
    this.connections.clusterId = clusterId;
    this.connections.featureLevel = featureLevel;
  }

  /** Sets the starts of this disk that may have registered, for later handshakes. */
  setStarts(starts: readonly DiskStart[]): void {
    this.connections.starts = starts;
  }

  /**
   * Ends the link with a node, for example because it is not a member any more. The node may link again unless `judge`
   * refuses it.
   */
  disconnect(nodeId: string, text: string): void {
    this.linkByNode.get(nodeId)?.end('not-a-member', text);
  }

  /** Returns where that node listens, if possible as an IP address. Null without a link, or if it does not listen. */
  addressOf(nodeId: string): PeerAddress | null {
    const link = this.linkByNode.get(nodeId);
    const address = link === undefined ? null : this.connections.addressOf(link);
    return address === null ? null : { name: address.name, host: address.ip ?? address.host, port: address.port };
  }

  subscribe(listener: PeerListener): void {
    this.listeners.push(listener);
  }

  handle(kind: number, handler: FrameHandler): void {
    invariant(kind >= FRAME_KIND_FIRST && kind < 256, `frame kind ${kind} is not one of ${FRAME_KIND_FIRST} to 255`);
    invariant(this.handlers[kind] === null, `frame kind ${kind} has two handlers`);
    this.handlers[kind] = handler;
  }

  /** Ignores frames without a handler, for a node that connects only briefly. Call it after the last `handle`. */
  ignoreOthers(): void {
    const ignored: FrameHandler = { onFrame() {} };
    for (let kind = FRAME_KIND_FIRST; kind < 256; kind++) this.handlers[kind] ??= ignored;
  }

  send(nodeId: string, link: number, channel: PeerChannel, frame: OutgoingFrame<Uint8Array>): boolean {
    const kind = headOf(frame)[0]!;
    invariant(
      frame.length >= FRAME_HEADER_BYTES && frame.length <= LINK_FRAME_BYTES_MAX && kind >= FRAME_KIND_FIRST,
      `a frame has a valid size and kind, got ${frame.length} bytes of kind ${kind}`,
    );
    const current = this.linkByNode.get(nodeId);
    if (current === undefined || current.number !== link) return false;
    return current.send(channel, frame);
  }

  linkOf(nodeId: string): number {
    return this.linkByNode.get(nodeId)?.number ?? 0;
  }

  queuedBytes(nodeId: string): number {
    return this.linkByNode.get(nodeId)?.queuedBytes ?? 0;
  }

  whenDrained(nodeId: string, call: () => void): void {
    const link = this.linkByNode.get(nodeId);
    if (link !== undefined) this.drains.add(link, () => link.queuedBytes < PEER_QUEUE_LOW_BYTES, call);
  }

  whenSent(nodeId: string, call: () => void): void {
    const link = this.linkByNode.get(nodeId);
    if (link === undefined) return;
    const dueBytes = link.pushedBytes - PEER_QUEUE_REST_BYTES;
    this.drains.add(link, () => link.pushedBytes - link.queuedBytes >= dueBytes, call);
  }

  // LinkHost

  get codec(): LinkHost['codec'] {
    return this.connections.codec;
  }

  monotonicMs(): number {
    return this.options.clock.monotonicMs();
  }

  causeOfLoss(name: string, ms: number, networkCause: string): string {
    return this.health.causeOfLoss(name, ms, networkCause);
  }

  onStep(link: PeerLink, message: Parameters<LinkHost['onStep']>[1]): void {
    if (this.isStopped) link.end('stopping', `${this.options.node.name} is stopping`);
    else this.adoption.onStep(link, message);
  }

  onProved(link: PeerLink): void {
    if (!this.isStopped) this.adoption.consider(link);
  }

  onFrame(link: PeerLink, frame: Buffer, rest?: Buffer): void {
    const handler = this.handlers[frame[0]!];
    if (handler === null || handler === undefined) throw new RangeError(`a frame has the unknown kind ${frame[0]}`);
    handler.onFrame(link.card.nodeId, link.number, frame, rest);
  }

  onTaken(link: PeerLink): void {
    this.drains.onTaken(link);
  }

  onEnded(link: PeerLink, end: LinkEnd): void {
    const { nodeId, name } = link.card;
    if (!end.wasUp) {
      if (end.reason === 'lossy') this.health.onLossy(nodeId);
      this.connections.onCandidateEnded(link, end);
      return;
    }
    this.linkByNode.delete(nodeId);
    this.drains.forget(link);
    if (this.linkByNode.size === 0) this.pieces.clear(); // only the checks of links let pieces expire
    if (end.reason === 'silence') this.health.onSilence(nodeId);
    if (end.reason === 'lossy') this.health.onStalled(nodeId);
    if (this.isStopped) return;
    const isExpected = isQuiet(end);
    this.options.log(isExpected ? 'info' : 'warn', `the link with ${name} is down: ${end.text}`);
    for (const listener of this.listeners.slice(0, link.listenersTold)) {
      listener.onLinkDown(nodeId, link.number, end.isRefused, end.reason === 'lossy');
    }
    if (end.reason === 'stopping') this.options.onFarewell?.(nodeId);
    this.connections.onUnlinked(nodeId);
  }

  private takeUp(link: PeerLink): void {
    const { nodeId, name, processId, version } = link.card;
    const before = this.linkByNode.get(nodeId);
    const isRefused = before !== undefined && before.card.processId !== processId;
    before?.end('replaced', `a new link with ${name} replaces the previous one`, { isRefused });
    if (!link.isOpen || this.isStopped) return;
    if (isChecking)
      invariant(!this.linkByNode.has(nodeId), 'a new link begins after the end of the old one (rule repeat-in-order)');
    this.lastNumber++;
    link.adopt(this.lastNumber);
    this.linkByNode.set(nodeId, link);
    this.connections.onLinked(link);
    const place = placeOf(this.connections.addressOf(link), link) + (link.isEncrypted ? '' : ', without encryption');
    this.options.log('info', `linked with ${name} (disk ${nodeId}, Warren ${version}) at ${place}`);
    for (const listener of this.listeners) {
      if (!link.isUp) return; // a listener has ended the link
      link.listenersTold++;
      listener.onLinkUp(link.identity, link.number);
    }
  }
}

function placeOf(address: PeerAddress | null, link: PeerLink): string {
  return address === null ? link.address : addressText(address);
}
