/** Fuzzes the streams of a link, which other nodes and any client of the cluster port can write to. */
import assert from 'node:assert/strict';
import { PEER_FRAME_BYTES_MAX, PeerChannel } from '../../../cluster/peer-network.ts';
import { PeerInbox } from '../../../cluster/transport/peer/inbox.ts';
import { LinkCodec, type LinkMessage, type PeerCard } from '../../../cluster/transport/peer/link-codec.ts';
import { LinkPieces } from '../../../cluster/transport/peer/link-pieces.ts';
import { MESSAGE_HEADER_BYTES, writeSum } from '../../../cluster/transport/peer/outbox.ts';
import { PieceCache } from '../../../cluster/transport/peer/piece-cache.ts';
import { FrameKind } from '../../../proto/peer/frame-kinds.ts';
import { decodeRelayed, encodeRelayed, RelayPeersFrame } from '../../../proto/peer/relay-frames.ts';
import { PIECE_BYTES_MIN } from '../../../proto/peer/split-frame.ts';
import { readSocketBytes, socketBytes } from '../../cluster/transport/support/socket-bytes.ts';
import { Random } from '../core/random.ts';
import { isTaken, REFUSED, refusedOr, seedOf, type Target } from '../core/target.ts';

const codec = new LinkCodec();
const isRefusal = (error: unknown): boolean => error instanceof RangeError;
const identity: PeerCard = {
  nodeId: '0123456789abcdef0123456789abcdef',
  name: 'rabbit@web1',
  incarnation: 3,
  processId: '11'.repeat(16),
  version: '1.2.3',
  protocolMin: 1,
  protocolMax: 2,
  clusterId: 'c1',
  kind: 'disc',
  port: 25672,
  starts: [
    { incarnation: 2, token: '22'.repeat(16) },
    { incarnation: 3, token: '33'.repeat(16) },
  ],
};
const linkToken = 'ab'.repeat(16);
const messages: readonly LinkMessage[] = [
  { step: 'hello', nonce: Buffer.alloc(32, 1), identity, linkToken, isBulk: true },
  { step: 'challenge', nonce: Buffer.alloc(32, 2), identity: { ...identity, clusterId: null, kind: 'ram' } },
  { step: 'proof', proof: Buffer.alloc(32, 3) },
  {
    step: 'farewell',
    reason: 'other-cluster',
    text: 'rabbit@a belongs to another cluster',
    proof: Buffer.alloc(32, 3),
  },
  { step: 'holds', linkToken },
  { step: 'held', isHeld: true },
  { step: 'adopt' },
];

function checkLinkMessage(input: Buffer): number {
  const message = refusedOr(() => codec.decode(input), isRefusal);
  if (message === null) return REFUSED;
  assert.deepEqual(codec.decode(codec.encode(message)), message, 'a round trip changed the value');
  return JSON.stringify(message).length;
}

/** Feeds length-prefixed (u16) messages to one stream. Their checksums are corrected, as any peer could do. */
function checkStream(input: Buffer): number {
  let bytes = 0;
  const sink = {
    isOpen: true,
    onFrame(frame: Buffer): void {
      assert.ok(frame.length >= 2 && frame.length <= PEER_FRAME_BYTES_MAX);
      bytes += frame.length;
    },
  };
  const inbox = new PeerInbox(sink, PeerChannel.bulk);
  for (let at = 0; at + 2 <= input.length;) {
    const end = at + 2 + input.readUInt16BE(at);
    const message = Buffer.from(input.subarray(at + 2, end));
    if (message.length >= MESSAGE_HEADER_BYTES && message[0] !== FrameKind.link) writeSum(message);
    if (!isTaken(() => inbox.push(message), isRefusal)) return REFUSED;
    at = end;
  }
  return bytes;
}

/** Placeholder for the checksum. */
const SUM = '00000000';

function streamOf(...texts: readonly string[]): Buffer {
  const parts = texts.map((hex) => Buffer.from(hex, 'hex'));
  return Buffer.concat(parts.flatMap((part) => [Buffer.from([part.length >> 8, part.length & 255]), part]));
}

/** Feeds length-prefixed (u16) frames to a link that holds one piece, with the id 1. */
function checkPieces(input: Buffer): number {
  const pieces = new LinkPieces(new PieceCache(), () => {});
  const piece = Buffer.alloc(PIECE_BYTES_MIN, 'piece');
  pieces.read(Buffer.concat([Buffer.from(`0301${ID}02001001`, 'hex'), piece]));
  for (let at = 0; at + 2 <= input.length; at += 2 + input.readUInt16BE(at)) {
    const frame = input.subarray(at + 2, at + 2 + input.readUInt16BE(at));
    const read = refusedOr(() => ({ parts: pieces.read(frame) }), isRefusal);
    if (read === null) return REFUSED;
    assert.ok(
      read.parts === null || (read.parts[0].length >= 2 && read.parts[1].subarray(-piece.length).equals(piece)),
    );
  }
  return input.length;
}

const ID = '3ff0000000000000';

export const pieceFrames: Target = {
  name: 'piece-frames',
  claim: 'the id of a piece gives that piece, or is refused',
  casesInTests: 3000,
  generate: null,
  corpus: [streamOf(`0301${ID}02001001`, `0301${ID}02031001aabbcc`, `0401${ID}`)],
  dictionary: [Buffer.from(ID, 'hex')],
  bytesMax: 4096,
  growth: { factor: 12, constant: 1000 },
  check: checkPieces,
};

const relayed = { channel: 1, link: 9, from: 'a', to: 'b' } as const;

function checkRelay(input: Buffer): number {
  if (input[0] === FrameKind.relayPeers) {
    const list = refusedOr(() => RelayPeersFrame.decode(input), isRefusal);
    if (list === null) return REFUSED;
    assert.deepEqual(RelayPeersFrame.decode(RelayPeersFrame.encode(list)), list, 'a round trip changed the value');
    return input.length;
  }
  const message = refusedOr(() => decodeRelayed(input), isRefusal);
  if (message === null) return REFUSED;
  assert.deepEqual(encodeRelayed(message, message.rest).subarray(1), input.subarray(1));
  return input.length;
}

export const relayFrames: Target = {
  name: 'relay-frames',
  claim: 'frames of relayed links are decoded or refused, and encode to the same bytes',
  casesInTests: 10_000,
  generate: null,
  corpus: [
    RelayPeersFrame.encode({ gone: 'c', peers: [{ ...identity, protocolVersion: 2 }] }),
    encodeRelayed({ step: 'open', ...relayed }, Buffer.alloc(0)),
    encodeRelayed({ step: 'frame', ...relayed }, Buffer.from('\x10\x01frame')),
  ],
  dictionary: [Buffer.from([0, 0, 0, 1]), Buffer.from([0xff])],
  bytesMax: 4096,
  growth: { factor: 12, constant: 1000 },
  check: checkRelay,
};

export const linkMessages: Target = {
  name: 'link-messages',
  claim: 'a handshake message survives a round trip or is refused with a RangeError',
  casesInTests: 10_000,
  generate: null,
  corpus: messages.map((message) => codec.encode(message)),
  dictionary: [Buffer.from('rabbit@'), Buffer.from([1, 1]), Buffer.from([0x0a, 0x20]), Buffer.from([0x80])],
  bytesMax: 4096,
  growth: { factor: 12, constant: 1000 },
  check: checkLinkMessage,
};

export const peerStreams: Target = {
  name: 'peer-streams',
  claim: 'a stream of messages gives whole frames of at most 16 MiB or is refused',
  casesInTests: 20_000,
  generate: null,
  corpus: [
    streamOf('0101aabb'),
    streamOf(`0001${SUM}00000003` + '100142' + '00000002' + '1101'),
    streamOf(`0201${SUM}00050000` + '00000000' + '100142424242', `0201${SUM}00050000` + '00000006' + '4242'),
    streamOf('0101', `0001${SUM}00000002` + '1001', `0001${SUM}00000003` + '2002ff'),
  ],
  dictionary: [Buffer.from([0, 1]), Buffer.from([2, 1]), Buffer.from([0, 0, 0, 2]), Buffer.from([0, 5, 0, 0])],
  bytesMax: 4096,
  growth: { factor: 1, constant: 0 },
  check: checkStream,
};

function checkSocket(input: Buffer): number {
  const random = new Random(seedOf(input));
  const items = refusedOr(() => readSocketBytes(input), isRefusal);
  const split = refusedOr(() => readSocketBytes(input, () => 1 + random.below(200)), isRefusal);
  assert.deepEqual(split, items, 'the sizes of the reads changed the result');
  if (items === null) return REFUSED;
  const bytes = socketBytes(...items);
  assert.deepEqual(bytes, input.subarray(0, bytes.length));
  return bytes.length;
}

export const bulkSockets: Target = {
  name: 'bulk-sockets',
  claim: 'the bytes of a bulk socket give the same messages in reads of any size, or are refused',
  casesInTests: 10_000,
  generate: null,
  corpus: [
    socketBytes(...messages.map((message) => codec.encode(message))),
    socketBytes(Buffer.alloc(4086, 'slab'), 'credit', Buffer.from('ab'), 'credit'),
  ],
  dictionary: [socketBytes('credit'), socketBytes(Buffer.from('ab')), Buffer.from([0, 4, 0, 64])],
  bytesMax: 8192,
  growth: { factor: 1, constant: 0 },
  check: checkSocket,
};
