/**
 * The keys of the message database. Numbers are big endian, so that keys are in order of queue, lane and
 * position.
 *
 *   a | queue                              counters and settled ranges of one queue
 *   c | number                             commits: see commit-record
 *   d | queue | page                       counts and due times of returned messages: see stored-returns
 *   f | file                               counts of a body file: see file-space
 *   g | id, h | ..., l | ...               pieces that several queues hold, and their counts: see piece-rows
 *   i                                      generation, raised at every start; state of the last stop: see clean-stop;
 *                                          rows of the journal: see journaled-database
 *   k | queue | publisher                  last sequence of an idempotent publisher: see stored-sequences
 *   m | queue | lane | first position      record of persistent messages
 *   p | queue | lane | position | part     part of a large persistent body
 *   s | queue | lane | page                settled ranges that begin in that page of positions
 *   r, o, b, w, x | queue | ...            data of a replica besides its messages: see replica-rows
 *   u | queue | lane | position            a large persistent body that is only partly written: see body-parts
 *   t q | generation | queue | lane | chain | ...   like m and p, for transient messages; with the generation of the start
 *                                          that wrote them
 *   y | ...                                copies of the references to large records and parts: see references
 *   v, z | ...                             large records and parts of formats 15 to 19: see spool-rows
 */
import { readU48BE, writeU48BE } from '../../proto/base/bytes/integers.ts';
import { DamageError } from './key-value.ts';

export const Prefix = {
  queue: 0x61,
  publishers: 0x62,
  returns: 0x64,
  bodyFiles: 0x66,
  pieceCounts: 0x67,
  shareCopies: 0x68,
  info: 0x69,
  sequences: 0x6b,
  pieces: 0x6c,
  records: 0x6d,
  operations: 0x6f,
  parts: 0x70,
  transientParts: 0x71,
  replica: 0x72,
  settled: 0x73,
  transientRecords: 0x74,
  unfinished: 0x75,
  spoolSections: 0x76,
  replicaRanges: 0x77,
  uncollected: 0x78,
  referenceCopies: 0x79,
  spool: 0x7a,
} as const;
export type Prefix = (typeof Prefix)[keyof typeof Prefix];

export const QUEUE_KEY_BYTES = 7;
export const POSITION_MAX = 2 ** 48 - 1;

/** The generation of a `KeySpace` whose keys have none. */
const PERSISTENT = -1;

/** The keys of one kind in one lane. It keeps the numbers of their common beginning, because a buffer is much larger. */
export class KeySpace {
  private readonly prefix: Prefix;
  private readonly generation: number;
  private readonly queueId: number;
  readonly lane: number;
  private readonly chain: number;

  private constructor(prefix: Prefix, generation: number, queueId: number, lane: number, chain: number) {
    this.prefix = prefix;
    this.generation = generation;
    this.queueId = queueId;
    this.lane = lane;
    this.chain = chain;
  }

  static persistent(prefix: Prefix, queueId: number, lane: number): KeySpace {
    return new KeySpace(prefix, PERSISTENT, queueId, lane, 0);
  }

  static transient(prefix: Prefix, generation: number, queueId: number, lane: number, chain: number): KeySpace {
    return new KeySpace(prefix, generation, queueId, lane, chain);
  }

  /** The length of the common beginning. */
  get headBytes(): number {
    return this.generation === PERSISTENT ? 8 : 14;
  }

  /** Returns the keys of another kind in the same lane. */
  withPrefix(prefix: Prefix): KeySpace {
    return new KeySpace(prefix, this.generation, this.queueId, this.lane, this.chain);
  }

  /** Returns the key of the record that begins at `position`. */
  key(position: number): Buffer {
    const key = this.begin(6);
    writeU48BE(key, this.headBytes, position);
    return key;
  }

  partKey(position: number, part: number): Buffer {
    const key = this.begin(8);
    key.writeUInt16BE(part, key.writeUIntBE(position, this.headBytes, 6));
    return key;
  }

  /** Returns a key that is greater than every key of this space. */
  end(): Buffer {
    return keysEnd(this.begin(0));
  }

  position(key: Buffer): number {
    return key.readUIntBE(this.headBytes, 6);
  }

  /** Returns the common beginning, followed by `moreBytes` that the caller must write. */
  private begin(moreBytes: number): Buffer {
    const key = Buffer.allocUnsafe(this.headBytes + moreBytes);
    key[0] = this.prefix;
    if (this.generation === PERSISTENT) key[writeU48BE(key, 1, this.queueId)] = this.lane;
    else {
      key[writeU48BE(key, key.writeUInt32BE(this.generation, 1), this.queueId)] = this.lane;
      key.writeUInt16BE(this.chain, 12);
    }
    return key;
  }
}

/** Returns the first key after all keys that begin with `head`. */
export function keysEnd(head: Buffer): Buffer {
  const end = Buffer.from(head);
  for (let i = end.length - 1; i >= 0; i--) {
    if (end[i]! < 255) {
      end[i]!++;
      return end.subarray(0, i + 1);
    }
  }
  return end;
}

export function queueKey(queueId: number): Buffer {
  const key = Buffer.allocUnsafe(QUEUE_KEY_BYTES);
  key[0] = Prefix.queue;
  writeU48BE(key, 1, queueId);
  return key;
}

/** Returns the common beginning of all keys of one kind in one queue. */
export function persistentHead(prefix: Prefix, queueId: number): Buffer {
  const head = queueKey(queueId);
  head[0] = prefix;
  return head;
}

/** Returns a key with one number (a position, page or publisher id) after the queue. */
export function rowKey(prefix: Prefix, queueId: number, number: number): Buffer {
  const key = Buffer.allocUnsafe(13);
  key[0] = prefix;
  writeU48BE(key, writeU48BE(key, 1, queueId), number);
  return key;
}

export function rowNumber(key: Buffer): number {
  return key.readUIntBE(7, 6);
}

export function transientHead(prefix: Prefix, generation: number, queueId: number): Buffer {
  const head = Buffer.alloc(11);
  head[0] = prefix;
  head.writeUInt32BE(generation, 1);
  head.writeUIntBE(queueId, 5, 6);
  return head;
}

/**
 * Returns the queue id in a key.
 * @throws DamageError if the key is too short
 */
export function queueIdOf(key: Buffer): number {
  if (key.length < 7)
    throw new DamageError(`message database: the key ${key.toString('hex')} is too short to name a queue`);
  return readU48BE(key, 1);
}

const REPLICA_PREFIXES: readonly Prefix[] = [
  Prefix.operations,
  Prefix.publishers,
  Prefix.replicaRanges,
  Prefix.uncollected,
];

/**
 * Returns all key ranges of a queue, in the order of deletion. The queue's record and the replica's head come last, so
 * that a start can find and finish an interrupted deletion.
 */
export function queueRanges(queueId: number, generation: number): (readonly [Buffer, Buffer])[] {
  const heads = [
    persistentHead(Prefix.records, queueId),
    persistentHead(Prefix.parts, queueId),
    persistentHead(Prefix.settled, queueId),
    persistentHead(Prefix.unfinished, queueId),
    persistentHead(Prefix.sequences, queueId),
    persistentHead(Prefix.returns, queueId),
    transientHead(Prefix.transientRecords, generation, queueId),
    transientHead(Prefix.transientParts, generation, queueId),
    ...REPLICA_PREFIXES.map((prefix) => persistentHead(prefix, queueId)),
    queueKey(queueId),
    persistentHead(Prefix.replica, queueId),
  ];
  return heads.map((head) => [head, keysEnd(head)] as const);
}
