/**
 * Replaces a piece of a body by its id if the piece has crossed this link before, in either direction.
 *
 *   [piece 1][id f64][bytes of head u8][bytes of lead u8] head, lead, and the piece unless the id is known
 *   [piece 2] the same, with free room in place of the lead of a new piece (proto/entry/part-room.ts)
 *   [forget 1][id f64]
 *
 * The frame is head, lead and piece. Each end counts its own ids up from 1, and negates those that it reads. An id is
 * never used again, ends with its link, and is sent only for bytes that are equal to those that it has named.
 *
 * Each end sends `forget` once for each id: when it evicts the piece, or as an answer. It does not send the id after
 * that, and holds the piece until the other end's `forget` arrives. So no eviction can overtake an id.
 */
import { CACHE_BYTES_MAX } from '../../../proto/base/collections/cache-budget.ts';
import { behindLead, partIn, ROOM_BYTES } from '../../../proto/entry/part-room.ts';
import { FRAME_HEADER_BYTES, FrameKind } from '../../../proto/peer/frame-kinds.ts';
import { type OutgoingFrame, PIECE_BYTES_MIN, SplitFrame } from '../../../proto/peer/split-frame.ts';
import type { Piece, PieceCache } from './piece-cache.ts';

/** The first protocol version whose nodes know pieces. */
export const PIECES_VERSION = 21;
/** The first protocol version whose nodes read `ROOM_FORMAT`. */
export const ROOM_VERSION = 22;
/** Each end names pieces only while the link holds less than its budget. */
export const HELD_BYTES_MAX = 3 * CACHE_BYTES_MAX;
const FORMAT = 1;
const ROOM_FORMAT = 2;
const ID_END = 10;
const HEAD_AT = 12;

export class LinkPieces {
  /** The size of the pieces whose ids the other end may send. */
  heldBytes = 0;
  private readonly held = new Map<number, Piece>();
  private readonly cache: PieceCache;
  private readonly queue: (frame: OutgoingFrame) => void;
  private readonly version: number;
  private lastId = 0;

  /** @param queue sends a frame on the bulk channel @param version that of the link's protocol */
  constructor(cache: PieceCache, queue: (frame: OutgoingFrame) => void, version = ROOM_VERSION) {
    this.version = version;
    this.cache = cache;
    this.queue = queue;
  }

  /** Sends a frame that ends with a piece. */
  send(frame: SplitFrame): void {
    const { head, rest, pieceBytes } = frame;
    const piece = this.cache.pieceOf(rest, pieceBytes);
    const name = piece.names.find(({ link }) => link === this);
    if (name === undefined && this.heldBytes + pieceBytes > this.cache.budget.bytesMax) this.queue(frame);
    else {
      const leadBytes = rest.length - pieceBytes;
      const roomBytes = name === undefined && leadBytes === 0 && this.version >= ROOM_VERSION ? ROOM_BYTES : 0;
      const start = frameOf(FrameKind.piece, name?.id ?? ++this.lastId, HEAD_AT + head.length + roomBytes);
      start.set(head, start.writeUInt8(leadBytes + roomBytes, start.writeUInt8(head.length, ID_END)));
      if (roomBytes > 0) start.fill(0, HEAD_AT + head.length)[1] = ROOM_FORMAT;
      // A view of the lead would keep the piece in memory, which the queue does not count.
      this.queue(new SplitFrame(start, name === undefined ? rest : Buffer.from(rest.subarray(0, -pieceBytes))));
      if (name === undefined) this.hold(this.lastId, piece);
    }
    if (piece.names.length > 0) this.cache.use(piece);
  }

  /** Returns head and rest of what the other end has given to `send`, or null for a `forget`. @throws RangeError */
  read(frame: Buffer): [head: Buffer, rest: Buffer] | null {
    const hasRoom = frame[0] === FrameKind.piece && frame[1] === ROOM_FORMAT;
    if (frame[1] !== FORMAT && !hasRoom) throw new RangeError(`kind ${frame[0]} in the unknown format ${frame[1]}`);
    const id = -frame.readDoubleBE(FRAME_HEADER_BYTES);
    let piece = this.held.get(id);
    if (frame[0] !== FrameKind.piece) {
      if (frame[0] !== FrameKind.forget || piece === undefined)
        throw new RangeError(`kind ${frame[0]} for piece ${-id}`);
      if (this.release(id, piece)) this.forget(id);
      return null;
    }
    const leadAt = HEAD_AT + frame.readUInt8(ID_END);
    const bytes = frame.length - leadAt - (hasRoom ? ROOM_BYTES : frame.readUInt8(ID_END + 1));
    const isNew = id < 0 && bytes >= PIECE_BYTES_MIN && this.heldBytes < HELD_BYTES_MAX;
    if (leadAt < HEAD_AT + FRAME_HEADER_BYTES || (piece === undefined ? !isNew : bytes !== 0 || hasRoom)) {
      throw new RangeError(`an unexpected piece of ${bytes} bytes with the id ${-id}`);
    }
    const sent = hasRoom ? partIn(frame.subarray(leadAt)) : frame.subarray(leadAt);
    const rest = piece === undefined ? sent : withLead(piece, sent);
    piece ??= this.hold(id, this.cache.pieceOf(rest, bytes));
    if (piece.names.length > 0) this.cache.use(piece, rest.length > piece.length ? rest : piece.memory);
    return [frame.subarray(HEAD_AT, leadAt), rest];
  }

  forget(id: number): void {
    this.queue(frameOf(FrameKind.forget, id, ID_END));
  }

  /** Call it when the link is over. */
  end(): void {
    for (const [id, piece] of this.held) this.release(id, piece);
  }

  private hold(id: number, piece: Piece): Piece {
    this.held.set(id, piece);
    this.heldBytes += piece.length;
    piece.hold();
    piece.names.push({ link: this, id });
    return piece;
  }

  /** Returns true unless this end has sent its `forget` already. */
  private release(id: number, piece: Piece): boolean {
    const { names, length } = piece;
    piece.release();
    this.held.delete(id);
    this.heldBytes -= length;
    const index = names.findIndex((name) => name.link === this && name.id === id);
    return index >= 0 && names.splice(index, 1).length > 0;
  }
}

function frameOf(kind: number, id: number, bytes: number): Buffer {
  const frame = Buffer.allocUnsafe(bytes);
  frame.writeDoubleBE(id, frame.writeUInt16BE(256 * kind + FORMAT));
  return frame;
}

/** Returns `lead` and the piece in one buffer. That needs no copy if the piece has room, or had this lead the last time. */
function withLead({ memory, length }: Piece, lead: Buffer): Buffer {
  const known = memory.subarray(-length - lead.length);
  if (known.subarray(0, -length).equals(lead)) return known;
  return behindLead(lead, memory) ?? Buffer.concat([lead, memory.subarray(-length)]);
}
