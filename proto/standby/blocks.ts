/**
 * The blocks that two sites exchange. The nodes of the first site use the same format among themselves.
 *
 *   block   [headBytes u32][bodyBytes u32] head (JSON), body
 *
 * A body has the format of a frame of a backup (`backup/contents.ts`). TLS protects the bytes, and both ends are
 * authenticated before the first block. Big endian. Pure.
 */

/** A standby reads the blocks of its own version and of earlier ones. */
export const BLOCKS_VERSION = 1;
export const NO_BODY: Buffer = Buffer.alloc(0);

const PREFIX_BYTES = 8;
const HEAD_BYTES_MAX = 64 * 1024 * 1024;
/** Twice the largest message. */
const BODY_BYTES_MAX = 1024 * 1024 * 1024;

/** A copy has got the messages up to `epoch` that are below `end`, or below the position of their lane. */
export interface Cursor {
  readonly epoch: number;
  readonly end: number;
  readonly lanes: Readonly<Record<number, number>>;
}

export function isBehind(cursor: Cursor, item: Readonly<Record<'epoch' | 'lane' | 'position', number>>): boolean {
  return item.epoch <= cursor.epoch && item.position < Math.max(cursor.end, cursor.lanes[item.lane] ?? 0);
}

/** The order of a scan: by lane, and then by position. */
export type Place = readonly [lane: number, position: number];
/** Follows all lanes. */
export const LAST_PLACE: Place = [256, 0];

/** A tap is numbered within one connection. It has a gap from 0 unless its queue has never had a message before it. */
export interface TapNews {
  readonly queue: number;
  readonly tap: number;
  readonly epoch: number;
  readonly gap: readonly [from: number, until: number] | null;
}

export interface ScanRequest {
  readonly queue: number;
  readonly tap: number;
  readonly from: number;
  readonly until: number;
  /** With it, the scan lists the live messages, and leaves out the contents of those behind it. */
  readonly cursor: Cursor | null;
}

export interface QueueName {
  readonly id: number;
  readonly vhost: string;
  readonly name: string;
}

/** The stored offsets and the last publishing ids of a stream, as in a backup. */
export type Tracking = Readonly<Record<'offsets' | 'writers', readonly (readonly [string, string])[]>>;

export interface RoundEnd {
  readonly type: 'end';
  /** False if a leader or the metadata was missing, or a stream is behind. */
  readonly isWhole: boolean;
  /** True if the site had retired and closed all clients when the round began. */
  readonly isLast: boolean;
  /** The beginning of the round on the wall clock of the first site, and its earliest possible time on that of the standby. */
  readonly timeMs: number;
  readonly standbyTimeMs: number;
  /** A queue with a higher id may have been declared after the definitions were noted. */
  readonly lastQueueId: number;
  /** The queues that have been down for long, and some of those that keep the round from being whole. */
  readonly skipped: readonly QueueName[];
  readonly awaited: readonly QueueName[];
  /** The size of the messages of all copied queues. */
  readonly bytes: number;
}

/** From the first site to the standby. */
export type RoundHead =
  | { readonly type: 'begin' }
  | { readonly type: 'taps'; readonly taps: readonly TapNews[] }
  /** The body has the added messages of all queues, in their order. `removed` has triples of lane, position and epoch. */
  | {
      readonly type: 'changes';
      readonly queues: readonly (readonly [
        queue: number,
        tap: number,
        addedCount: number,
        removed: readonly number[],
      ])[];
    }
  /** `live` has pairs of position and epoch for the messages in the lane `to[0]` whose contents were left out. */
  | {
      readonly type: 'scan';
      readonly queue: number;
      readonly tap: number;
      readonly from: Place;
      readonly to: Place;
      readonly live: readonly number[];
    }
  /** Rows of the metadata. Null deletes one. A connection begins with all rows. */
  | { readonly type: 'rows'; readonly rows: readonly (readonly [table: string, key: string, row: object | null])[] }
  | { readonly type: 'chunks'; readonly queue: number; readonly nextOffset: number; readonly count: number }
  | { readonly type: 'stream'; readonly queue: number; readonly firstOffset: number; readonly tracking: Tracking }
  /** The stream has lost messages that the copy has. */
  | { readonly type: 'rewind'; readonly queue: number }
  | RoundEnd;

export interface Block<Head> {
  readonly head: Head;
  readonly body: Buffer;
}

export class BadBlock extends Error {}

export function encodeBlock({ head, body }: Block<object>): Buffer[] {
  const text = JSON.stringify(head);
  const start = Buffer.allocUnsafe(PREFIX_BYTES + Buffer.byteLength(text));
  start.writeUInt32BE(start.write(text, PREFIX_BYTES), 0);
  start.writeUInt32BE(body.length, 4);
  return body.length === 0 ? [start] : [start, body];
}

/** Finds the blocks in bytes that arrive in parts of any size. */
export class BlockReader<Head extends { readonly type: string }> {
  private parts: Buffer[] = [];
  private bytes = 0;
  /** Null until the prefix of the next block has arrived. */
  private headBytes: number | null = null;
  private neededBytes = PREFIX_BYTES;

  /** Returns the blocks that this part completes. They may point into it. @throws BadBlock */
  *push(part: Buffer): Generator<Block<Head>> {
    this.parts.push(part);
    this.bytes += part.length;
    while (this.bytes >= this.neededBytes) {
      const { headBytes } = this;
      const bytes = this.take();
      if (headBytes === null) this.onPrefix(bytes);
      else {
        this.headBytes = null;
        this.neededBytes = PREFIX_BYTES;
        yield { head: parseHead(bytes.toString('utf8', 0, headBytes)), body: bytes.subarray(headBytes) };
      }
    }
  }

  private take(): Buffer {
    const { parts, neededBytes } = this;
    const last = parts.at(-1)!;
    this.bytes -= neededBytes;
    this.parts = [last.subarray(last.length - this.bytes)];
    return parts.length === 1 ? last.subarray(0, neededBytes) : Buffer.concat(parts, neededBytes);
  }

  private onPrefix(prefix: Buffer): void {
    const [headBytes, bodyBytes] = [prefix.readUInt32BE(0), prefix.readUInt32BE(4)];
    if (headBytes === 0 || headBytes > HEAD_BYTES_MAX || bodyBytes > BODY_BYTES_MAX) {
      throw new BadBlock(`a block announces a head of ${headBytes} bytes and a body of ${bodyBytes}`);
    }
    this.headBytes = headBytes;
    this.neededBytes = headBytes + bodyBytes;
  }
}

function parseHead<Head>(text: string): Head {
  try {
    const head = JSON.parse(text);
    if (typeof head.type === 'string') return head;
  } catch {
    // A fault of the other site. The message of V8 may quote a password.
  }
  throw new BadBlock('the head of a block is no JSON object with a type');
}
