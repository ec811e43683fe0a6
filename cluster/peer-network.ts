/**
 * The interface between the cluster and the network of its nodes: which nodes are connected, and frames to
 * and from them, in order per channel.
 *
 * The network reads only the first two bytes of a frame: its kind (`FrameKind`) and the format version of
 * that kind. Integers in frames are written by `proto/base/bytes/byte-writer` or as varints. The implementations
 * are `cluster/transport/peer-links.ts` and the simulated network of the simulator. This file has only
 * types and numbers.
 *
 * Source: docs/internals/replication.md, rule repeat-in-order.
 */

import type { PeerIdentity } from '../proto/peer/peer-identity.ts';
import type { OutgoingFrame } from '../proto/peer/split-frame.ts';
import type { LargeTraffic } from './link-pace.ts';

/**
 * The two channels to a peer. Each one delivers frames in order and has its own connection, so that control
 * frames (raft, heartbeats, joins) never wait behind bulk frames (queues). The order between the two channels
 * is undefined.
 */
export const PeerChannel = { control: 0, bulk: 1 } as const;
export type PeerChannel = (typeof PeerChannel)[keyof typeof PeerChannel];

/** Largest frame. Frames above 256 KiB are sent in parts. Aim for 16 to 256 KiB on the bulk channel. */
export const PEER_FRAME_BYTES_MAX = 16 * 1024 * 1024;
/** Largest frame on a direct link. A relayed frame has an additional header (relay-frames.ts). */
export const LINK_FRAME_BYTES_MAX = PEER_FRAME_BYTES_MAX + 512;
/** Senders pause when `queuedBytes` of a peer exceeds this limit ... */
export const PEER_QUEUE_HIGH_BYTES = 8 * 1024 * 1024;
/** ... and `whenDrained` tells them when it is below this limit. */
export const PEER_QUEUE_LOW_BYTES = 4 * 1024 * 1024;

/** `whenSent` calls back while this much is left, so that the connection does not run empty. */
export const PEER_QUEUE_REST_BYTES = 384 * 1024;

export type { PeerIdentity };

export interface PeerListener {
  /**
   * Called when a link is up. Link numbers rise, over all peers, and are never reused. Before a new link to
   * the same node is up, `onLinkDown` was called for the old one, and no frame of the old one follows (rule
   * repeat-in-order).
   */
  onLinkUp(peer: PeerIdentity, link: number): void;
  /**
   * Called when a link has ended, except by this node's own `stop`.
   *
   * @param isRefused a hint that the process at the other end has ended: it announced that it stops, was replaced by a
   *   new process, or the connection was closed without a message. The kernel does that for a killed process, but so may
   *   a firewall. False if the link was silent, or ended for another reason.
   * @param isLossy true if the node answers, but one of its connections delivers no data (`peer/delivery.ts`)
   */
  onLinkDown(nodeId: string, link: number, isRefused: boolean, isLossy?: boolean): void;
}

export interface FrameHandler {
  /**
   * Called for each frame of a link, between its `onLinkUp` and its `onLinkDown`. Throw a `RangeError` if the
   * frame is malformed: this ends the link and is logged. Any other exception is a bug. A fault that concerns only one
   * queue must not end the link, which all queues share.
   *
   * @param frame at least two bytes, of which the first is the kind of this handler. The bytes never change, so the
   *   handler may keep views, and must not write to them. A view keeps up to 512 KiB of neighbouring frames in memory:
   *   copy what stays much longer than they do.
   * @param rest if a `SplitFrame` with a piece arrives in its two parts, `frame` is its head. Many frames may share `rest`
   */
  onFrame(nodeId: string, link: number, frame: Uint8Array, rest?: Buffer): void;
}

export interface PeerNetwork {
  /** The port at which other nodes reach this one. 0 if there is none, or not yet. */
  readonly port: number;
  /** Shared by the senders of all queues. Without it, rounds keep their size. */
  readonly largeTraffic?: LargeTraffic;
  /** Adds a listener. Call this before the first link. */
  subscribe(listener: PeerListener): void;
  /**
   * Registers the only handler of a frame kind. Call this before the first link: a frame without a handler
   * ends its link.
   */
  handle(kind: number, handler: FrameHandler): void;
  /**
   * Queues a frame. Returns false if the link does not exist (any more); the frame is then dropped. True does
   * not mean that the frame arrives: frames that the peer has not received when the link ends are lost. All
   * frames of one turn are sent together at its end.
   *
   * @param frame 2 to `PEER_FRAME_BYTES_MAX` bytes. It belongs to the network from now on: do not change it.
   *   The link to a peer ends if more than 64 MiB wait on one of its channels.
   */
  send(nodeId: string, link: number, channel: PeerChannel, frame: OutgoingFrame<Uint8Array>): boolean;
  /** Returns the number of the current link, or 0 if there is none. */
  linkOf(nodeId: string): number;
  /** Returns the bytes on the bulk channel that the peer's flow control has not accepted yet. 0 without a link. */
  queuedBytes(nodeId: string): number;
  /**
   * Calls `call` once when `queuedBytes` of that peer is below the low mark, and never from inside this
   * method. The request is dropped when the link ends, because a new link has an empty queue. Every request is stored,
   * so each caller should have at most one per peer.
   */
  whenDrained(nodeId: string, call: () => void): void;
  /**
   * Like `whenDrained`, but waits until at most `PEER_QUEUE_REST_BYTES` are left of the bytes that are queued now. Later
   * frames do not delay the call.
   */
  whenSent(nodeId: string, call: () => void): void;
}
