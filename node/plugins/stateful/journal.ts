/**
 * Stores the state of an exchange as the unsettled records of its queue `kept`, and changes it atomically.
 *
 * A record is a message, or a note of the task in JSON. Settles can be lost in a crash, so they only free space. The last
 * checkpoint decides which records are valid: those up to the position `through`, except the `dropped` ones.
 *
 *   message  note  checkpoint  message  note  checkpoint  message  marker of the next run
 *   └────── valid, unless dropped ─────────┘  └─ last ─┘  invalid
 */
import type { ExchangeQueue, ExchangeTask, StoredDelivery, StoredMessage } from '../../plugin-api/index.ts';

/** The work that the stored state includes. */
export interface Progress {
  /** The last finished position of the queue `in`, and the latest `storedAtMs` up to there. */
  readonly position: number;
  readonly storedAtMs: number;
  /** The order of the last binding that has got its replay. */
  readonly bindingOrder: number;
}

export const NO_PROGRESS: Progress = { position: -1, storedAtMs: 0, bindingOrder: 0 };

interface Checkpoint {
  readonly type: 'checkpoint';
  /** The position of the run's marker. It fences a checkpoint of an earlier run that arrives late. */
  readonly run: number;
  readonly through: number;
  readonly dropped: readonly number[];
  readonly progress: Progress;
}

const NO_CHECKPOINT: Checkpoint = { type: 'checkpoint', run: -1, through: -1, dropped: [], progress: NO_PROGRESS };

/** A marker contains the time. This pause makes it differ from the marker of the previous run. */
const MARKER_PAUSE_MS = 2;

export class Journal {
  private readonly task: ExchangeTask;
  private readonly queue: ExchangeQueue;
  private readonly onRestored: (record: StoredDelivery) => void;
  /** Added records whose delivery is expected, in their order. */
  private readonly expected: { readonly content: StoredMessage | Buffer; resolve(record: StoredDelivery): void }[] = [];
  private readonly validPositions = new Set<number>();
  /** The records that the next checkpoint drops, by position. */
  private readonly dropped = new Map<number, StoredDelivery>();
  private run = 0;
  private through = -1;

  /** @param onRestored takes over a record from a backup, which is not part of the journal */
  constructor(task: ExchangeTask, onRestored: (record: StoredDelivery) => void) {
    this.onRestored = onRestored;
    this.task = task;
    this.queue = task.queue('kept');
  }

  /** Returns what earlier runs have committed. */
  async open(): Promise<{ records: readonly StoredDelivery[]; progress: Progress }> {
    await pause(this.task, MARKER_PAUSE_MS);
    this.queue.consume({ prefetch: 0, bytesMax: Infinity }, (record) =>
      record.isRestored ? this.onRestored(record) : this.onRecord(record),
    );
    const marker = await this.add(encode({ type: 'marker', atMs: this.task.nowMs() }));
    this.run = marker.position;
    this.drop(marker);

    const checkpoints = [...this.dropped.values()].flatMap((record) => {
      const note = noteOf<Checkpoint>(record);
      return note?.type === 'checkpoint' ? note : [];
    });
    const last = checkpoints.reduce((best, next) => (next.run >= best.run ? next : best), NO_CHECKPOINT);
    // The last checkpoint of a run can take effect although the settles before it came too late.
    const dropped = new Set(checkpoints.flatMap(({ run, dropped }) => (run === last.run ? dropped : [])));
    const records = [...this.dropped.values()].filter(
      ({ position }) => position <= last.through && !dropped.has(position),
    );
    for (const { position } of records) {
      this.dropped.delete(position);
      this.validPositions.add(position);
    }
    return { records, progress: last.progress };
  }

  /** Appends a record. It becomes valid with the next commit. */
  add(content: StoredMessage | Buffer): Promise<StoredDelivery> {
    return new Promise((resolve, reject) => {
      this.expected.push({ content, resolve });
      this.queue.add(content).catch(reject);
    });
  }

  /** Makes a record invalid with the next commit. */
  drop(record: StoredDelivery | null): void {
    if (record === null) return;
    this.validPositions.delete(record.position);
    this.dropped.set(record.position, record);
  }

  /** Call it after all calls of `add` have resolved. */
  async commit(progress: Progress): Promise<void> {
    const { run, through } = this;
    const checkpoint: Checkpoint = { type: 'checkpoint', run, through, dropped: [...this.dropped.keys()], progress };
    this.drop(await this.add(encode(checkpoint)));
    for (const position of checkpoint.dropped) {
      this.dropped.get(position)?.settle();
      this.dropped.delete(position);
    }
  }

  private onRecord(record: StoredDelivery): void {
    const next = this.expected[0];
    if (next !== undefined && record.position > this.through && hasContent(record, next.content)) {
      this.expected.shift();
      this.validPositions.add(record.position);
      next.resolve(record);
    } else if (!this.validPositions.has(record.position)) this.drop(record);
    this.through = Math.max(this.through, record.position);
  }
}

export function encode(note: object): Buffer {
  return Buffer.from(JSON.stringify(note));
}

/** Returns null for the message of a publisher. */
export function noteOf<Note>(record: StoredMessage): Note | null {
  return record.isFromTask ? JSON.parse(record.body.toString()) : null;
}

export function pause(task: ExchangeTask, delayMs: number): Promise<void> {
  return new Promise((resolve) => task.after(delayMs, resolve));
}

function hasContent(record: StoredMessage, content: StoredMessage | Buffer): boolean {
  if (Buffer.isBuffer(content)) return record.isFromTask && content.equals(record.body);
  return record.serial === content.serial && record.storedAtMs === content.storedAtMs;
}
