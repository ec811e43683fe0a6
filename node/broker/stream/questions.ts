/**
 * The questions of a StreamClient to the leader, and their answers. Between nodes both are JSON, and chunks travel as
 * the body of a message. A question leaves no state that its repetition would not restore, so it can go to any leader.
 */
import { Address } from '../../../proto/entry/address.ts';
import { type Message, plainMessage } from '../../../proto/entry/message.ts';
import { type Chunk, payloadBytes, readChunk } from '../../../proto/stream/chunk.ts';
import { EntryKind } from '../../../proto/stream/entry.ts';
import { mayMatch } from '../../../proto/stream/filter.ts';
import type { LiveQueue } from '../queue/live-queue.ts';
import type { HolderId, QueueReplySink } from '../queue/queue.ts';
import type { StreamStart, StreamStatus } from '../queue/stream-types.ts';
import type { EntriesRead, WholeEntry } from './entry-reader.ts';

/** The committed end of a stream. */
export interface StreamEnd {
  readonly nextOffset: number;
  readonly lastChunkId: number;
}

/** A place between two chunks. */
export interface Place {
  readonly position: number;
  /** Messages below this offset are not wanted. */
  readonly offset: number;
}

/** A member of a group. `sinceMs` is the message time at which it joined. */
export interface Membership {
  readonly group: string;
  readonly partition: number;
  readonly sinceMs: number;
}

export interface Questions {
  status: object;
  seek: { readonly start: StreamStart };
  fetch: {
    readonly position: number;
    readonly bytesMax: number;
    /** A larger chunk may be announced instead of sent. */
    readonly chunkBytesMax?: number;
    /** If there is no chunk yet, the answer waits for one. */
    readonly waits: boolean;
    readonly filter: { readonly hashes: readonly number[]; readonly matchesUnfiltered: boolean } | null;
  };
  /** Asks for one name of a table, or with null for all. */
  tracked: { readonly table: 'offsets' | 'writers'; readonly name: string | null };
  /** States whether a member of a group is active. It is answered when that must change. */
  turn: Membership & { readonly isActive: boolean };
  /** Asks for the first lease of a member that was chosen, or renews that of an active one. */
  lease: Questions['turn'];
  /** `delivered` and `settled` count the messages since the last report. */
  report: { readonly offset: number; readonly delivered: number; readonly settled: number; readonly unsettled: number };
}

export interface Answers {
  status: StreamStatus;
  seek: Place & StreamEnd;
  /** The place after the chunks, and the size of each payload in the message, and that of an announced chunk at the place. */
  fetch: Place &
    StreamEnd & {
      readonly sizes: readonly number[];
      readonly largeBytes?: number;
      /** True if no other fetch has got the memory of these chunks. */
      readonly isExclusive?: boolean;
    };
  tracked: { readonly rows: readonly (readonly [name: string, value: string])[] };
  turn: object;
  lease: { readonly isGranted: boolean };
  report: object;
}

/** The answer to a fetch, with its chunks. */
export type Fetched = Answers['fetch'] & { readonly chunks: readonly Chunk[] };

export function fetchedOf({ answer, message }: { answer: Answers['fetch']; message: Message | null }): Fetched {
  return { ...answer, chunks: partsOf(message!, answer.sizes).map(readChunk) };
}

/** Returns the answer to a fetch for which these entries were read, and the payloads of the chunks that it wants. */
export function selectChunks(
  {
    entries,
    large,
    place,
    isShared,
  }: Omit<EntriesRead, 'next'> & { readonly place: Place; readonly isShared: boolean },
  { filter }: Questions['fetch'],
  { nextOffset, lastChunkId }: StreamEnd,
): { readonly answer: Answers['fetch']; readonly payloads: readonly Buffer[] } {
  const isWanted = ({ head, payload }: WholeEntry): boolean =>
    head.kind === EntryKind.chunk &&
    (filter === null || mayMatch(readChunk(payload).filter, filter.hashes, filter.matchesUnfiltered));
  const payloads = entries.filter(isWanted).map(({ payload }) => payload);
  const largeBytes = large !== null && isWanted(large) ? payloadBytes(large.payload) : 0;
  // A read that begins after the first part of a chunk passes over the others.
  const position = large !== null && largeBytes === 0 ? place.position + 1 : place.position;
  const sizes = payloads.map(({ length }) => length);
  const answer = { position, offset: place.offset, nextOffset, lastChunkId, sizes, largeBytes, isExclusive: !isShared };
  return { answer, payloads };
}

export type Topic = keyof Questions;
export type StreamQuestion = { [T in Topic]: Questions[T] & { readonly topic: T } }[Topic];

/** The way to the leader of a stream: the StreamLeader itself, or a QueueClient. */
export interface Upstream extends LiveQueue {
  /** The reply is `answer`. @param holder the reader that asks, or 0 */
  ask(holder: HolderId, question: StreamQuestion, sink: QueueReplySink, token: number): void;
}

export function isUpstream(queue: LiveQueue): queue is Upstream {
  return 'ask' in queue;
}

const NO_ADDRESS = new Address('', '');
const NO_PROPERTIES = Buffer.alloc(2);
/** More payloads are joined, because each part of a body needs a frame on a link. */
const PARTS_MAX = 32;

/** Returns a message whose body consists of `parts`. It only carries them to another node. */
export function carrierOf(parts: readonly Buffer[]): Message {
  const tail = parts.length > PARTS_MAX ? [Buffer.concat(parts)] : parts;
  return plainMessage(NO_ADDRESS, true, -1, NO_PROPERTIES, 0, 2, 2, tail);
}

/** Returns the parts that `carrierOf` was given. Only those that were split on the way are copied. */
export function partsOf(carrier: Message, sizes: readonly number[]): Buffer[] {
  const pieces = carrier.bodyParts();
  let index = 0;
  let at = 0;
  return sizes.map((size) => {
    const taken: Buffer[] = [];
    for (let left = size; left > 0;) {
      const piece = pieces[index]!.subarray(at, at + left);
      if (piece.length > 0) taken.push(piece);
      left -= piece.length;
      at += piece.length;
      if (at === pieces[index]!.length) [index, at] = [index + 1, 0];
    }
    return taken.length === 1 ? taken[0]! : Buffer.concat(taken);
  });
}
