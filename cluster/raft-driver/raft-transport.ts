/**
 * Carries raft's messages between this node's group and the groups of other nodes, as frames on the control
 * channel.
 *
 *   RaftGroup --send--> frame --> PeerNetwork --> frame --onFrame--> RaftGroup
 *
 * A snapshot can be large. It is sent in parts over the bulk channel, as fast as the queue of that channel
 * allows. The receiver collects the parts and answers whether it accepted the snapshot. Raft must be told when a transfer
 * ends, because until then it sends nothing else to that follower.
 *
 * When a link ends, raft sends the lost messages again. If the link to the leader was closed, the next
 * election starts early. This class reads only the type of a message.
 *
 * Source: etcd raft 3.5, doc.go (ReportUnreachable, ReportSnapshot).
 */
import { FrameKind } from '../../proto/peer/frame-kinds.ts';
import {
  bytesOf,
  decodeRaftMessage,
  decodeSnapshotMessage,
  decodeSnapshotPart,
  encodeRaftMessage,
  encodeSnapshotParts,
  type RaftMessageShape,
  SNAPSHOT_BYTES_MAX,
  SnapshotTakenFrame,
} from '../../proto/peer/raft-frames.ts';
import {
  type FrameHandler,
  PEER_QUEUE_HIGH_BYTES,
  PeerChannel,
  type PeerIdentity,
  type PeerListener,
  type PeerNetwork,
} from '../peer-network.ts';
import { MessageType } from '../raft/port.ts';
import type { RaftLogLine } from '../raft/port-logger.ts';
import type { ElectionHurry, RaftMessage, RaftStatus } from '../raft/raft-group-api.ts';
import { fromShape, toShape } from '../raft/raft-wire.ts';

/**
 * Ticks between the loss of the leader's link and the election. The first remaining voter waits FIRST ticks, and each
 * further voter STEP ticks longer. This prevents split votes. If the leader's port is closed too, FIRST is omitted.
 */
const HURRIED_TICKS_FIRST = 1;
const HURRIED_TICKS_STEP = 3;

/** The raft group of this node. */
export interface LocalRaft {
  /** Null before the start. */
  readonly status: RaftStatus | null;
  /** Returns false if the message was not accepted. */
  step(message: RaftMessage): boolean;
  reportUnreachable(nodeId: string): void;
  reportSnapshot(nodeId: string, wasTaken: boolean): void;
  hurryElection(hurry: ElectionHurry): void;
}

interface Outgoing {
  readonly transfer: number;
  readonly link: number;
  readonly parts: Iterator<Buffer, void>;
}

interface Incoming {
  readonly nodeId: string;
  readonly transfer: number;
  readonly totalBytes: number;
  readonly parts: Buffer[];
  receivedBytes: number;
}

export class RaftTransport implements PeerListener, FrameHandler {
  private readonly nodeId: string;
  private readonly network: PeerNetwork;
  private readonly log: (line: RaftLogLine) => void;
  private end: LocalRaft | null = null;
  private lastTransfer = 0;
  private readonly outgoing = new Map<string, Outgoing>();
  /** Only the leader sends snapshots, so there is one transfer at a time. A new one replaces the old one. */
  private incoming: Incoming | null = null;

  constructor(nodeId: string, network: PeerNetwork, log: (line: RaftLogLine) => void) {
    this.nodeId = nodeId;
    this.network = network;
    this.log = log;
  }

  /** Connects the raft group to the network. Call it once, before the first link. */
  attach(end: LocalRaft): void {
    this.end = end;
    this.network.subscribe(this);
    for (const kind of [FrameKind.raftMessage, FrameKind.raftSnapshotPart, FrameKind.raftSnapshotTaken]) {
      this.network.handle(kind, this);
    }
  }

  get isSendingSnapshot(): boolean {
    return this.outgoing.size > 0;
  }

  /** Sends a message, which may be lost. Reports the loss to raft in the cases where raft needs to know. */
  send(message: RaftMessage): void {
    const link = this.network.linkOf(message.to);
    if (message.type === MessageType.MsgSnap) {
      this.sendSnapshot(message, link);
      return;
    }
    const wasSent = link !== 0 && this.network.send(message.to, link, PeerChannel.control, encode(message));
    if (!wasSent && message.type === MessageType.MsgApp) this.end?.reportUnreachable(message.to);
  }

  onLinkUp(_peer: PeerIdentity, _link: number): void {
    // Nothing to do: raft's heartbeats find out what the other node lacks.
  }

  onLinkDown(nodeId: string, _link: number, isRefused: boolean): void {
    const { end } = this;
    if (end === null) return;
    end.reportUnreachable(nodeId);
    // Perhaps only the answer was lost. So raft offers the following entries, and repeats the snapshot if they are refused.
    this.endTransfer(nodeId, true);
    if (this.incoming?.nodeId === nodeId) this.incoming = null;
    if (isRefused) this.hurry(nodeId, false);
  }

  onPortClosed(nodeId: string): void {
    this.hurry(nodeId, true);
  }

  onFrame(nodeId: string, link: number, frame: Uint8Array): void {
    switch (frame[0]) {
      case FrameKind.raftMessage:
        this.stepFrom(nodeId, decodeRaftMessage(frame), []);
        return;
      case FrameKind.raftSnapshotPart:
        this.takePart(nodeId, link, frame);
        return;
      case FrameKind.raftSnapshotTaken: {
        const { transfer, wasTaken } = SnapshotTakenFrame.decode(frame);
        if (this.outgoing.get(nodeId)?.transfer === transfer) this.endTransfer(nodeId, wasTaken);
      }
    }
  }

  private hurry(leader: string, isGone: boolean): void {
    const status = this.end?.status;
    if (status?.leader !== leader) return;
    const left = status.membership.voters
      .filter((id) => id === this.nodeId || (id !== leader && this.network.linkOf(id) !== 0))
      .sort();
    const rank = left.indexOf(this.nodeId);
    const ticksLeft = (isGone ? 0 : HURRIED_TICKS_FIRST) + rank * HURRIED_TICKS_STEP;
    if (rank >= 0) this.end?.hurryElection({ leader, ticksLeft, isGone });
  }

  private stepFrom(nodeId: string, shape: RaftMessageShape, text: readonly Uint8Array[]): boolean {
    const message = fromShape(shape, text);
    if (message.from !== nodeId) throw new RangeError(`raft message of ${message.from} on the link of ${nodeId}`);
    return this.end?.step(message) ?? false;
  }

  private sendSnapshot(message: RaftMessage, link: number): void {
    const nodeId = message.to;
    const pieces: readonly Uint8Array[] = [encode(message), ...message.snapshot.data];
    const bytes = bytesOf(pieces);
    if (link === 0 || bytes > SNAPSHOT_BYTES_MAX) {
      if (link !== 0) {
        const text = `node ${nodeId} cannot catch up: the metadata has ${bytes} bytes, and at most ${SNAPSHOT_BYTES_MAX} can be sent`;
        this.log({ level: 'error', text });
      }
      this.end?.reportSnapshot(nodeId, false);
      return;
    }
    const transfer = ++this.lastTransfer;
    this.outgoing.set(nodeId, { transfer, link, parts: encodeSnapshotParts(transfer, pieces) });
    this.pump(nodeId, transfer);
  }

  /** Sends parts of `transfer` until the channel is full, and continues when it has drained. */
  private pump(nodeId: string, transfer: number): void {
    const outgoing = this.outgoing.get(nodeId);
    if (outgoing === undefined || outgoing.transfer !== transfer) return;
    while (this.network.queuedBytes(nodeId) <= PEER_QUEUE_HIGH_BYTES) {
      const part = outgoing.parts.next();
      if (part.done === true) return;
      if (!this.network.send(nodeId, outgoing.link, PeerChannel.bulk, part.value)) {
        this.endTransfer(nodeId, false);
        return;
      }
    }
    this.network.whenDrained(nodeId, () => this.pump(nodeId, transfer));
  }

  private endTransfer(nodeId: string, wasTaken: boolean): void {
    if (this.outgoing.delete(nodeId)) this.end?.reportSnapshot(nodeId, wasTaken);
  }

  private takePart(nodeId: string, link: number, frame: Uint8Array): void {
    const { transfer, totalBytes, offset, bytes } = decodeSnapshotPart(frame);
    if (offset === 0) this.incoming = { nodeId, transfer, totalBytes, parts: [], receivedBytes: 0 };
    const { incoming } = this;
    if (incoming === null || incoming.nodeId !== nodeId || incoming.transfer !== transfer) {
      this.answer(nodeId, link, transfer, false); // a newer transfer has replaced this one
      return;
    }
    if (offset !== incoming.receivedBytes || totalBytes !== incoming.totalBytes) {
      const expected = `byte ${incoming.receivedBytes} of ${incoming.totalBytes}`;
      throw new RangeError(`part of a snapshot at byte ${offset} of ${totalBytes}, expected ${expected}`);
    }
    incoming.parts.push(Buffer.from(bytes));
    incoming.receivedBytes += bytes.length;
    if (incoming.receivedBytes < totalBytes) return;
    this.incoming = null;
    const { message, text } = decodeSnapshotMessage(incoming.parts);
    this.answer(nodeId, link, transfer, this.stepFrom(nodeId, message, text));
  }

  private answer(nodeId: string, link: number, transfer: number, wasTaken: boolean): void {
    this.network.send(nodeId, link, PeerChannel.control, SnapshotTakenFrame.encode({ transfer, wasTaken }));
  }
}

function encode(message: RaftMessage): Buffer {
  return encodeRaftMessage(toShape(message));
}
