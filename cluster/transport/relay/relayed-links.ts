/**
 * The network between nodes as the rest of the cluster uses it. Where two nodes
 * have no direct link, their frames are relayed by a third node that is linked
 * with both.
 *
 *   users --> RelayedLinks --> direct link ---------------------> other node
 *                    \--> direct link --> relay --> direct link --/
 *
 * A relayed link gives the same guarantees as a direct one: frames arrive in order
 * on each channel and only between `onLinkUp` and `onLinkDown`, link numbers are
 * never reused, and `queuedBytes` counts what the other node has not received. A
 * relayed link is opened when the direct link has been missing for `RECONNECT_MS`,
 * and ends as soon as there is a direct link again.
 *
 *   smaller id -> open     I have no direct link with you
 *   larger id  -> accept   sent once this node has no direct link either
 *   smaller id -> begin    followed by frames; the larger id's link is up with the first message on either channel
 *
 * The identity of the other node comes from the relay, which checked it in its own
 * handshake.
 *
 * Source: docs/internals/cluster-links.md, "Relayed links"; docs/internals/replication.md, rule repeat-in-order.
 */

import { FrameKind } from '../../../proto/peer/frame-kinds.ts';
import {
  decodeRelayed,
  encodeRelayed,
  type RelayedFrame,
  RelayPeersFrame,
  type RelayStep,
  readTakenBytes,
  takenBytes,
} from '../../../proto/peer/relay-frames.ts';
import { joinFrame, type OutgoingFrame } from '../../../proto/peer/split-frame.ts';
import { LargeTraffic } from '../../link-pace.ts';
import {
  type FrameHandler,
  PEER_QUEUE_LOW_BYTES,
  PEER_QUEUE_REST_BYTES,
  PeerChannel,
  type PeerIdentity,
  type PeerListener,
  type PeerNetwork,
} from '../../peer-network.ts';
import { RelayView } from './relay-view.ts';

/** How long a direct link may be missing before a relayed one is opened. Reconnecting usually takes less. */
const RECONNECT_MS = 200;
/** The delay instead of `RECONNECT_MS` for a node that has just started and is still connecting. */
const FIRST_CONNECT_MS = 1000;
/** The receiver acknowledges bulk data each time it has received this much. Less than `PEER_QUEUE_REST_BYTES`. */
const TAKEN_STEP_BYTES = 128 * 1024;
/** Maximum size of unacknowledged bulk data. A relayed link ends if it exceeds this. Senders throttle much earlier. */
const RELAYED_BYTES_MAX = 64 * 1024 * 1024;
const NOTHING = Buffer.alloc(0);
/** The number of relayed links that a node can open in one incarnation without reusing an id. */
const LINKS_PER_LIFE = 2 ** 20;

/** A link, direct or relayed. */
interface Route {
  readonly peer: PeerIdentity;
  readonly number: number;
  /** Node id of the relay; null for a direct link. */
  readonly via: string | null;
  /** Number of the direct link, or the id that both ends use for a relayed link. */
  readonly link: number;
  /**
   * Bytes of bulk data on a relayed link. The four fields count the bytes that were sent, acknowledged by the other
   * node, received, and acknowledged by this node.
   */
  sentBytes: number;
  takenBytes: number;
  receivedBytes: number;
  toldBytes: number;
  isOverfull: boolean;
  readonly drains: (() => void)[];
  /** Calls of `whenSent`, with the `takenBytes` that they wait for, in ascending order. */
  readonly sends: { readonly dueBytes: number; readonly call: () => void }[];
  listenersTold: number;
}

/** A relayed link that is being opened. */
interface Attempt {
  readonly via: string;
  readonly link: number;
}

export interface RelayEvents {
  /** Called when there is no direct link with `name`, and `via` relays its frames. */
  onRelayed(name: string, via: string): void;
  /** Called when frames for `name` are no longer relayed. */
  onRelayEnded(name: string): void;
  /** Called when a relayed link has ended because of an error. */
  onFault(text: string): void;
}

export interface RelayedLinksOptions {
  readonly node: { readonly nodeId: string; readonly incarnation: number };
  readonly direct: PeerNetwork;
  after(delayMs: number, run: () => void): void;
  readonly events: RelayEvents;
}

export class RelayedLinks implements PeerNetwork, PeerListener, FrameHandler {
  readonly largeTraffic = new LargeTraffic();
  /** The size of all frames that this node has sent. */
  sentBytes = 0;
  private readonly options: RelayedLinksOptions;
  private readonly direct: PeerNetwork;
  private readonly nodeId: string;
  private readonly listeners: PeerListener[] = [];
  private readonly handlers = new Map<number, FrameHandler>();
  private readonly routes = new Map<string, Route>();
  private readonly view = new RelayView();
  /** By node id: `open` was sent and not answered yet. */
  private readonly asked = new Map<string, Attempt>();
  /** By node id: `open` was received and the link has not begun. Answered once there is no direct link. */
  private readonly offered = new Map<string, Attempt>();
  /** Nodes whose direct link is given time to come up. */
  private readonly missed = new Set<string>();
  /** Nodes whose last direct link ended because data was lost on it. */
  private readonly lossy = new Set<string>();
  private lastNumber = 0;
  private begun = 0;
  private isIgnoringOthers = false;

  constructor(options: RelayedLinksOptions) {
    this.options = options;
    this.direct = options.direct;
    this.nodeId = options.node.nodeId;
    this.direct.subscribe(this);
    this.direct.handle(FrameKind.relayPeers, this);
    this.direct.handle(FrameKind.relayed, this);
  }

  get port(): number {
    return this.direct.port;
  }

  subscribe(listener: PeerListener): void {
    this.listeners.push(listener);
  }

  handle(kind: number, handler: FrameHandler): void {
    this.handlers.set(kind, handler);
    this.direct.handle(kind, {
      onFrame: (nodeId, link, frame, rest) => {
        const route = this.routes.get(nodeId);
        if (route?.via === null && route.link === link) handler.onFrame(nodeId, route.number, frame, rest);
      },
    });
  }

  /** Ignores frames of kinds without a handler, as `PeerLinks.ignoreOthers`. */
  ignoreOthers(): void {
    this.isIgnoringOthers = true;
  }

  send(nodeId: string, link: number, channel: PeerChannel, frame: OutgoingFrame<Uint8Array>): boolean {
    const route = this.routes.get(nodeId);
    if (route === undefined || route.number !== link) return false;
    this.sentBytes += frame.length;
    if (route.via === null) return this.direct.send(nodeId, route.link, channel, frame);
    if (route.isOverfull) return false;
    if (channel === PeerChannel.bulk) route.sentBytes += frame.length;
    if (route.sentBytes - route.takenBytes > RELAYED_BYTES_MAX) {
      route.isOverfull = true; // listeners are not called from inside `send`
      this.options.after(0, () => this.giveUp(route, `more than ${RELAYED_BYTES_MAX} bytes are queued`));
      return false;
    }
    return this.relay(route.via, nodeId, route.link, 'frame', channel, joinFrame(frame));
  }

  linkOf(nodeId: string): number {
    return this.routes.get(nodeId)?.number ?? 0;
  }

  queuedBytes(nodeId: string): number {
    const route = this.routes.get(nodeId);
    if (route === undefined) return 0;
    return route.via === null ? this.direct.queuedBytes(nodeId) : route.sentBytes - route.takenBytes;
  }

  whenDrained(nodeId: string, call: () => void): void {
    const route = this.routes.get(nodeId);
    if (route === undefined) return;
    if (route.via === null) this.direct.whenDrained(nodeId, call);
    else if (this.queuedBytes(nodeId) < PEER_QUEUE_LOW_BYTES) this.direct.whenDrained(route.via, call);
    else route.drains.push(call);
  }

  whenSent(nodeId: string, call: () => void): void {
    const route = this.routes.get(nodeId);
    if (route === undefined) return;
    const dueBytes = route.sentBytes - PEER_QUEUE_REST_BYTES;
    if (route.via === null || route.takenBytes >= dueBytes) this.direct.whenSent(route.via ?? nodeId, call);
    else route.sends.push({ dueBytes, call });
  }

  // Direct links

  onLinkUp(peer: PeerIdentity, link: number): void {
    const { nodeId } = peer;
    this.lossy.delete(nodeId);
    this.asked.delete(nodeId);
    this.offered.delete(nodeId);
    const before = this.routes.get(nodeId);
    if (before !== undefined) this.end(before, false);
    this.view.onLinkUp(peer);
    this.showPeers(nodeId, '');
    this.takeUp(peer, null, link);
  }

  onLinkDown(nodeId: string, link: number, isRefused: boolean, isLossy = false): void {
    if (isLossy) this.lossy.add(nodeId);
    const route = this.routes.get(nodeId);
    if (this.view.onLinkDown(nodeId)) this.showPeersToAll(isRefused ? nodeId : '');
    if (route?.via === null && route.link === link) this.end(route, isRefused);
    this.checkWaysThrough(nodeId, '');
    const offer = this.offered.get(nodeId);
    if (offer !== undefined) this.accept(nodeId, offer);
    if (!isRefused) this.miss(nodeId, RECONNECT_MS);
    this.missAll();
  }

  onFrame(nodeId: string, _link: number, frame: Uint8Array): void {
    if (frame[0] === FrameKind.relayed) this.onRelayed(nodeId, frame);
    else this.onPeers(nodeId, frame);
  }

  private onPeers(nodeId: string, frame: Uint8Array): void {
    const list = RelayPeersFrame.decode(frame);
    const isFirst = this.view.onPeers(nodeId, list);
    this.checkWaysThrough(nodeId, list.gone);
    if (isFirst) this.showPeersToAll('');
    this.missAll();
  }

  /**
   * Ends relayed links and attempts through `via` if `via` can't reach their destination any more.
   * @param gone node whose process has ended, according to `via`
   */
  private checkWaysThrough(via: string, gone: string): void {
    for (const attempts of [this.asked, this.offered]) {
      for (const [nodeId, attempt] of attempts) {
        if (attempt.via === via && this.view.find(via, nodeId) === null) attempts.delete(nodeId);
      }
    }
    for (const route of [...this.routes.values()]) {
      const { nodeId } = route.peer;
      if (route.via !== via || this.view.find(via, nodeId) !== null) continue;
      this.end(route, gone === nodeId);
      if (gone !== nodeId) this.miss(nodeId, RECONNECT_MS);
    }
  }

  private showPeers(nodeId: string, gone: string): void {
    const frame = RelayPeersFrame.encode({ gone, peers: this.view.listFor(nodeId) });
    this.direct.send(nodeId, this.direct.linkOf(nodeId), PeerChannel.control, frame);
  }

  private showPeersToAll(gone: string): void {
    for (const nodeId of this.view.speakers) this.showPeers(nodeId, gone);
  }

  // Relayed links

  private missAll(): void {
    for (const nodeId of this.view.reachable) this.miss(nodeId, FIRST_CONNECT_MS);
  }

  /** Opens a relayed link with `nodeId` after `graceMs`, if there is no link by then and a relay exists. */
  private miss(nodeId: string, graceMs: number): void {
    if (!this.isMissing(nodeId) || this.missed.has(nodeId)) return;
    this.missed.add(nodeId);
    this.options.after(graceMs, () => {
      this.missed.delete(nodeId);
      if (this.isMissing(nodeId)) this.ask(nodeId);
    });
  }

  private isMissing(nodeId: string): boolean {
    return this.nodeId < nodeId && !this.routes.has(nodeId) && !this.asked.has(nodeId);
  }

  private ask(nodeId: string): void {
    const via = this.view.wayTo(nodeId);
    if (via === null) return;
    const link = this.options.node.incarnation * LINKS_PER_LIFE + (++this.begun % LINKS_PER_LIFE);
    this.asked.set(nodeId, { via, link });
    this.tell(via, nodeId, link, 'open');
  }

  private onRelayed(via: string, frame: Uint8Array): void {
    const message = decodeRelayed(frame);
    const { from, to, link, channel, rest } = message;
    if (to !== this.nodeId) {
      if (from !== via) throw new RangeError(`a message of ${from} for ${to}, which came from ${via}`);
      if (this.view.isSpeaker(to)) this.direct.send(to, this.direct.linkOf(to), channel, frame);
      return;
    }
    if (this.view.find(via, from) === null) return; // left over from a link that has ended
    switch (message.step) {
      case 'open':
        this.onOpen(via, from, link);
        return;
      case 'accept':
        this.onAccept(via, from, link);
        return;
      case 'close':
        this.onClose(from, link);
        return;
      default: {
        const route = this.routeOf(via, from, link);
        if (route !== null) this.onStep(route, message, rest);
      }
    }
  }

  private onOpen(via: string, nodeId: string, link: number): void {
    const route = this.routes.get(nodeId);
    this.offered.set(nodeId, { via, link });
    if (route?.via === null) return; // the `open` is answered when the direct link ends
    if (route !== undefined) this.end(route, false);
    this.accept(nodeId, { via, link });
  }

  private accept(nodeId: string, { via, link }: Attempt): void {
    this.tell(via, nodeId, link, 'accept');
  }

  private onAccept(via: string, nodeId: string, link: number): void {
    const attempt = this.asked.get(nodeId);
    const peer = this.view.find(via, nodeId);
    if (attempt?.link !== link || peer === null) {
      this.tell(via, nodeId, link, 'close');
      return;
    }
    this.asked.delete(nodeId);
    this.tell(via, nodeId, link, 'begin');
    this.takeUp(peer, via, link);
  }

  private onClose(nodeId: string, link: number): void {
    if (this.offered.get(nodeId)?.link === link) this.offered.delete(nodeId);
    if (this.asked.get(nodeId)?.link === link) this.asked.delete(nodeId);
    const route = this.routes.get(nodeId);
    if (route !== undefined && route.via !== null && route.link === link) this.end(route, false);
    this.miss(nodeId, RECONNECT_MS);
  }

  /** Returns the link of a message, or null if it has ended. The first message of an accepted link brings it up. */
  private routeOf(via: string, nodeId: string, link: number): Route | null {
    const route = this.routes.get(nodeId);
    if (route !== undefined) return route.via === via && route.link === link ? route : null;
    const peer = this.view.find(via, nodeId);
    if (this.offered.get(nodeId)?.link !== link || peer === null) return null;
    this.offered.delete(nodeId);
    return this.takeUp(peer, via, link);
  }

  private onStep(route: Route, { step, channel }: RelayedFrame, rest: Buffer): void {
    try {
      if (step === 'taken') this.onTaken(route, readTakenBytes(rest));
      else if (step === 'frame') this.onRelayedFrame(route, channel, rest);
    } catch (error) {
      if (!(error instanceof RangeError)) throw error; // the other node's fault; anything else is a bug
      this.giveUp(route, `it sent a malformed message: ${error.message}`);
    }
  }

  private onRelayedFrame(route: Route, channel: PeerChannel, frame: Buffer): void {
    const { nodeId } = route.peer;
    const handler = this.handlers.get(frame[0]!);
    if (handler === undefined && this.isIgnoringOthers) return;
    if (handler === undefined) throw new RangeError(`a frame has the unknown kind ${frame[0]}`);
    if (channel === PeerChannel.bulk) route.receivedBytes += frame.length;
    handler.onFrame(nodeId, route.number, frame);
    if (route.receivedBytes - route.toldBytes < TAKEN_STEP_BYTES || this.routes.get(nodeId) !== route) return;
    route.toldBytes = route.receivedBytes;
    this.relay(route.via!, nodeId, route.link, 'taken', PeerChannel.control, takenBytes(route.receivedBytes));
  }

  private onTaken(route: Route, bytes: number): void {
    if (bytes < route.takenBytes || bytes > route.sentBytes)
      throw new RangeError(`${bytes} bytes were acknowledged, expected ${route.takenBytes} to ${route.sentBytes}`);
    route.takenBytes = bytes;
    while (route.sends.length > 0 && route.sends[0]!.dueBytes <= bytes) route.sends.shift()!.call();
    if (this.queuedBytes(route.peer.nodeId) >= PEER_QUEUE_LOW_BYTES) return;
    for (const call of route.drains.splice(0)) call();
  }

  private giveUp(route: Route, why: string): void {
    const { nodeId, name } = route.peer;
    if (this.routes.get(nodeId) !== route) return;
    this.options.events.onFault(`the relayed link with ${name} is down: ${why}`);
    this.tell(route.via!, nodeId, route.link, 'close');
    this.end(route, false);
    this.miss(nodeId, RECONNECT_MS);
  }

  private tell(via: string, to: string, link: number, step: RelayStep): void {
    this.relay(via, to, link, step, PeerChannel.control, NOTHING);
  }

  private relay(
    via: string,
    to: string,
    link: number,
    step: RelayStep,
    channel: PeerChannel,
    rest: Uint8Array,
  ): boolean {
    const frame = encodeRelayed({ step, channel, link, from: this.nodeId, to }, rest);
    return this.direct.send(via, this.direct.linkOf(via), channel, frame);
  }

  // Both

  private takeUp(peer: PeerIdentity, via: string | null, link: number): Route {
    const counts = { sentBytes: 0, takenBytes: 0, receivedBytes: 0, toldBytes: 0, listenersTold: 0 };
    const route: Route = {
      peer,
      number: ++this.lastNumber,
      via,
      link,
      ...counts,
      isOverfull: false,
      drains: [],
      sends: [],
    };
    this.routes.set(peer.nodeId, route);
    if (via !== null) this.options.events.onRelayed(peer.name, this.view.nameOf(via));
    for (const listener of this.listeners) {
      if (this.routes.get(peer.nodeId) !== route) break; // a listener has ended the link
      route.listenersTold++;
      listener.onLinkUp(peer, route.number);
    }
    return route;
  }

  private end(route: Route, isRefused: boolean): void {
    const { nodeId, name } = route.peer;
    if (this.routes.get(nodeId) !== route) return;
    this.routes.delete(nodeId);
    if (route.via !== null) this.options.events.onRelayEnded(name);
    for (const listener of this.listeners.slice(0, route.listenersTold)) {
      listener.onLinkDown(nodeId, route.number, isRefused, this.lossy.has(nodeId));
    }
  }
}
