/**
 * The calls that a stream accepts in addition to those of a queue. They work on every node, and wait for a new leader.
 *
 *   front end -> StreamClient, on the client's node: builds chunks, has the cursors, converts and filters messages
 *                  -> StreamLeader: assigns offsets, drops duplicates, keeps stored offsets, groups and retention
 *
 * Promises are rejected with a Refusal: not-found after a deletion, unavailable if no replica can lead.
 */
import type { Placement } from '../../../proto/stream/batch.ts';
import type { Chunk } from '../../../proto/stream/chunk.ts';
import type { LiveQueue } from '../queue/live-queue.ts';
import type { CancelReason, ConsumerDescription, HolderId, PublishSink, Queue } from '../queue/queue.ts';
import type { StreamStart, StreamStatus, ValueFilter } from '../queue/stream-types.ts';

/** Maximum size of the name of a publisher or of a stored offset. */
export const STREAM_NAME_BYTES_MAX = 255;
/** Maximum number of entries in one `append`, and in a chunk. A chunk is the unit of credit and of `last`. */
export const APPEND_ENTRIES_MAX = 4096;

/** Entries of the stream protocol: messages or sub-entries, each with its size in front, as in a chunk. */
export interface Append {
  /** The name of the publisher for deduplication, or ''. */
  readonly name: string;
  /** It is copied during the call. The caller has checked the bounds of each entry. */
  readonly bytes: Buffer;
  /** Three numbers for each entry: the place of its publishing id (u64), its start, and its end. */
  readonly places: readonly number[];
  /** The filter value of each entry, or null if none has one. */
  readonly filterValues: readonly (string | null)[] | null;
  /**
   * For a named copy of a stream. Each id is the offset of the entry's last message, without gaps. The messages get these
   * offsets unless the stream has passed them, and skipped ones stay unused.
   */
  readonly placement?: Placement;
}

export interface ReadRequest {
  readonly holder: HolderId;
  readonly consumerTag: string;
  readonly description: ConsumerDescription;
  /** Selects chunks that may contain a matching message. */
  readonly filter: ValueFilter | null;
  /** A group with a single active consumer. `partition` is the index of the stream in its super stream, or -1. */
  readonly group: { readonly name: string; readonly partition: number } | null;
}

export interface ChunkSink {
  /** Called when `next` may have chunks again after it returned null. */
  onReadable(): void;
  /**
   * Called for members of a group, which begin inactive. True: call `seek`. False: `next` returns no more chunks; call
   * `stepDown` when the client has stopped, so that another member can begin.
   */
  onActive(isActive: boolean): void;
  /** True while the client takes no more output. The last chunk may then still be in memory. */
  readonly isBlocked?: boolean;
  /** Forgets the last chunk. Returns true if `next` must return it again. */
  dropChunk?(): boolean;
  /** Called when the broker has ended the reader. */
  onEnded(reason: CancelReason): void;
}

export interface ChunkReader {
  /** The first offset of the last committed chunk, as far as this reader knows; -1 if there is none. */
  readonly committedChunkId: number;
  /** The offset after the last chunk that `next` returned, and the number of messages that are known to follow. */
  readonly offset: number;
  readonly lag: number;
  /** Begins to read. Resolves when the start is fixed: a later message is then certain to be read. */
  seek(start: StreamStart): Promise<void>;
  /** Returns the next chunk, or null. The first one may begin before the start. Call it only if the client takes output. Hot path. */
  next(): Chunk | null;
  /** Returns the next chunk if it is fetched already, without taking it. */
  peek(): Chunk | null;
  stepDown(): void;
  close(): void;
}

export interface StreamTracking {
  readonly offsets: ReadonlyMap<string, bigint>;
  /** The highest publishing id of each named publisher. */
  readonly writers: ReadonlyMap<string, bigint>;
}

export interface Stream extends LiveQueue {
  /**
   * Appends entries, which have one result, at the sink. Duplicates count as accepted. Results of one name arrive in
   * order. Hot path.
   */
  append(append: Append, sink: PublishSink, token: number): void;
  /** Registers a reader of chunks. */
  read(request: ReadRequest, sink: ChunkSink): Promise<ChunkReader>;
  /** Returns about `bytesMax` of chunks from `start` on, without waiting for new ones. */
  browse(start: StreamStart, bytesMax: number): Promise<readonly Chunk[]>;
  /** Stores an offset without an answer. Later queries on this node find it. @param offset null deletes it */
  storeOffset(name: string, offset: bigint | null): void;
  /** Like `storeOffset`, for the highest id of a publisher in a copy of a stream. */
  storeSequence(name: string, id: bigint): void;
  /** Like `storeOffset`. Leaves the offsets below this one unused in a copy of a stream. @param name its publisher */
  skipTo(name: string, offset: number): void;
  queryOffset(name: string): Promise<bigint | null>;
  /** Returns the highest publishing id of a named publisher, or null. */
  querySequence(name: string): Promise<bigint | null>;
  tracking(): Promise<StreamTracking>;
  streamStatus(): Promise<StreamStatus>;
  /** Calls `onDeleted` when the stream is deleted. Returns a function that ends the watch. */
  watch(onDeleted: () => void): () => void;
}

export function isStream(queue: Queue): queue is Stream {
  return queue.definition.type === 'stream';
}
