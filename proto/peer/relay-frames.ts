/**
 * The frames of relayed links. `layout.ts` defines the bytes of the fields.
 *
 *   relayed  step (u8), channel (u8), link (u64), from, to (texts), payload: a whole frame for `frame`, the number of bulk
 *            bytes received (u64) for `taken`
 *
 * The relay passes on a relayed frame unchanged. Decoding throws RangeError only.
 *
 * Source: docs/internals/cluster-links.md, "Relayed links".
 */
import { FRAME_HEADER_BYTES, FrameKind } from './frame-kinds.ts';
import {
  atMost,
  begin,
  decode,
  type Field,
  frame,
  list,
  mapped,
  nodeKind,
  record,
  text,
  u64,
  type ValueOf,
} from './layout.ts';
import type { PeerIdentity } from './peer-identity.ts';

const PEER: Field<PeerIdentity> = record({
  nodeId: text,
  name: text,
  incarnation: u64,
  version: text,
  protocolVersion: u64,
  clusterId: mapped(
    text,
    (id: string | null) => id ?? '',
    (id) => (id === '' ? null : id),
  ),
  kind: nodeKind,
});

export const RelayPeersFrame = frame(FrameKind.relayPeers, 'list of peers', {
  /** Id of a node whose process has just ended, or ''. */
  gone: text,
  /** The nodes that the sender has a direct link with. */
  peers: list(PEER),
});
export type RelayPeersFrame = ValueOf<typeof RelayPeersFrame>;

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

/**
 * Encodes a relayed frame.
 * @param rest the payload, which is copied
 */
export function encodeRelayed(message: Omit<RelayedFrame, 'rest'>, rest: Uint8Array): Buffer {
  const writer = begin(
    FrameKind.relayed,
    FRAME_HEADER_BYTES + 18 + message.from.length + message.to.length + rest.length,
  );
  writer.u8(RELAY_STEPS.indexOf(message.step));
  writer.u8(message.channel);
  writer.u64(message.link);
  text.write(writer, message.from);
  text.write(writer, message.to);
  writer.raw(Buffer.from(rest.buffer, rest.byteOffset, rest.byteLength));
  return writer.finish();
}

export function decodeRelayed(frame: Uint8Array): RelayedFrame {
  return decode('relayed message', frame, (reader) => {
    const step = RELAY_STEPS[atMost('step', reader.u8(), RELAY_STEPS.length - 1)]!;
    const channel = atMost('channel', reader.u8(), 1) as 0 | 1;
    const link = u64.read(reader);
    const from = text.read(reader);
    const to = text.read(reader);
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
