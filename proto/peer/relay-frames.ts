/**
 * Frames of relayed links, encoded and decoded. Every frame begins with kind and
 * version (u8 each); numbers are u64, texts a length (u32) and UTF-8.
 *
 *   peers    gone (text): id of a node whose process has just ended, or ''; list of the nodes that the sender has a direct
 *            link with: id, name, incarnation, Warren version, protocol version, cluster id or '', kind (u8, 1: ram)
 *   relayed  step (u8), channel (u8), link (u64), from, to (texts), payload: a whole frame for `frame`, the number of bulk
 *            bytes received (u64) for `taken`
 *
 * The relay passes on a relayed frame unchanged. Decoding throws RangeError only.
 *
 * Source: docs/internals/cluster-links.md, "Relayed links".
 */
import type { ByteReader } from '../base/byte-reader.ts';
import { ByteWriter } from '../base/byte-writer.ts';
import { FRAME_HEADER_BYTES, FrameKind } from './frame-kinds.ts';
import type { PeerIdentity } from './peer-identity.ts';
import { atMost, decode, readList, readText, whole, writeText } from './raft-frames.ts';

const VERSION = 1;
/** The size of an identity whose texts are empty. */
const PEER_BYTES_MIN = 33;

export interface RelayPeersFrame {
  readonly gone: string;
  readonly peers: readonly PeerIdentity[];
}

/** `relayed-links.ts` describes the steps. close: the link has ended, or the receiver of an `accept` does not know it. */
export const RELAY_STEPS = ['open', 'accept', 'begin', 'close', 'taken', 'frame'] as const;
export type RelayStep = (typeof RELAY_STEPS)[number];

export interface RelayedFrame {
  readonly step: RelayStep;
  readonly channel: 0 | 1;
  /** Chosen by the node with the smaller id, never reused. */
  readonly link: number;
  readonly from: string;
  readonly to: string;
  /** The payload: a view of the decoded bytes. */
  readonly rest: Buffer;
}

export function encodeRelayPeers({ gone, peers }: RelayPeersFrame): Buffer {
  const writer = new ByteWriter(64 + 160 * peers.length);
  writer.u8(FrameKind.relayPeers);
  writer.u8(VERSION);
  writeText(writer, gone);
  writer.u32(peers.length);
  for (const peer of peers) {
    writeText(writer, peer.nodeId);
    writeText(writer, peer.name);
    writer.u64(peer.incarnation);
    writeText(writer, peer.version);
    writer.u64(peer.protocolVersion);
    writeText(writer, peer.clusterId ?? '');
    writer.u8(peer.kind === 'ram' ? 1 : 0);
  }
  return writer.finish();
}

export function decodeRelayPeers(frame: Uint8Array): RelayPeersFrame {
  return decode('list of peers', frame, (reader) => ({
    gone: readText(reader),
    peers: readList(reader, PEER_BYTES_MIN, readPeer),
  }));
}

function readPeer(reader: ByteReader): PeerIdentity {
  const nodeId = readText(reader);
  const name = readText(reader);
  const incarnation = whole(reader);
  const version = readText(reader);
  const protocolVersion = whole(reader);
  const clusterId = readText(reader);
  const kind = atMost('kind', reader.u8(), 1) === 1 ? 'ram' : 'disc';
  return { nodeId, name, incarnation, version, protocolVersion, clusterId: clusterId === '' ? null : clusterId, kind };
}

/**
 * Encodes a relayed frame.
 * @param rest the payload, which is copied
 */
export function encodeRelayed(message: Omit<RelayedFrame, 'rest'>, rest: Uint8Array): Buffer {
  const writer = new ByteWriter(FRAME_HEADER_BYTES + 18 + message.from.length + message.to.length + rest.length);
  writer.u8(FrameKind.relayed);
  writer.u8(VERSION);
  writer.u8(RELAY_STEPS.indexOf(message.step));
  writer.u8(message.channel);
  writer.u64(message.link);
  writeText(writer, message.from);
  writeText(writer, message.to);
  writer.raw(Buffer.from(rest.buffer, rest.byteOffset, rest.byteLength));
  return writer.finish();
}

export function decodeRelayed(frame: Uint8Array): RelayedFrame {
  return decode('relayed message', frame, (reader) => {
    const step = RELAY_STEPS[atMost('step', reader.u8(), RELAY_STEPS.length - 1)]!;
    const channel = atMost('channel', reader.u8(), 1) as 0 | 1;
    const link = whole(reader);
    const from = readText(reader);
    const to = readText(reader);
    const rest = reader.bytes.subarray(reader.take(reader.remaining), reader.end);
    if (step === 'frame' && rest.length < FRAME_HEADER_BYTES) throw new RangeError(`a frame of ${rest.length} bytes`);
    return { step, channel, link, from, to, rest };
  });
}

export function takenBytes(bytes: number): Buffer {
  const rest = Buffer.allocUnsafe(8);
  rest.writeBigUInt64BE(BigInt(bytes));
  return rest;
}

/**
 * Returns the byte count in the payload of `taken`.
 * @throws RangeError if the payload is malformed
 */
export function readTakenBytes(rest: Buffer): number {
  if (rest.length !== 8) throw new RangeError(`a count in ${rest.length} bytes`);
  const bytes = Number(rest.readBigUInt64BE());
  if (!Number.isSafeInteger(bytes)) throw new RangeError('a count of more than 53 bits');
  return bytes;
}
