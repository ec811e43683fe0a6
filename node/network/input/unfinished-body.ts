/**
 * The partly received message of a connection, channel or link, as the spool sees it. The protocol collects the bytes
 * itself, and reports their number. After `release`, the object stands for the next message.
 *
 *   [ in the file | parts of the file that are not written yet | in the source ]
 */
import { Undecided } from '../../access/access.ts';
import { Refusal } from '../../broker/base/refusal.ts';
import type { MemoryHolder } from '../../broker/front-end/client-memory.ts';
import { SpoolFile } from './spool-file.ts';

/** A connection with no more input than this always keeps it in memory. */
export const SMALL_BYTES = 32 * 1024;

export interface BodyKeeper {
  onGrown(body: UnfinishedBody): void;
  onComplete(body: UnfinishedBody): void;
  forget(body: UnfinishedBody): void;
}

export interface BodyReader {
  pause(reason: string, what: string): void;
  resume(reason: string): void;
  /** Returns whether a message of this size would have to wait for its queues, or null if they are not known yet. */
  mustWait(bytes: number): boolean | null;
  onHeld?(isHeld: boolean): void;
}

/** Runs `ask` for `mustWait`. An error of the protocol, a refusal, or a question to a backend leaves the queues unknown. */
export function unlessRefused(
  ProtocolError: abstract new (...args: never[]) => Error,
  ask: () => boolean | null,
): boolean | null {
  try {
    return ask();
  } catch (error) {
    // Expected: these are handled when the message is complete.
    if (error instanceof ProtocolError || error instanceof Refusal || error instanceof Undecided) return null;
    throw error;
  }
}

export interface BodySource {
  /** Returns the bytes that were collected since the last call, and forgets them. */
  takeParts(): Buffer[];
}

export const REASONS = {
  writing: 'a large message is written to a temporary file',
  waiting: 'other large messages of this vhost use its memory',
  held: 'a large message waits, because blocked messages of this vhost use its memory',
  complete: 'a large message waits for memory',
} as const;

export class UnfinishedBody {
  state: 'arriving' | keyof typeof REASONS = 'arriving';
  file: SpoolFile | null = null;
  sourceBytes = 0;
  partBytes = 0;
  /** When the spool has first seen the bytes in the source. */
  sinceMs: number | null = null;
  /** Null until the body is complete. */
  onRead: ((whole: Buffer | null) => void) | null = null;
  readonly holder: MemoryHolder;
  readonly source: BodySource | null;
  readonly reader: BodyReader;
  private readonly spool: BodyKeeper;
  private readonly name: string;

  /**
   * @param name differs for the bodies of one reader
   * @param source null if the bytes cannot leave the memory
   */
  constructor(spool: BodyKeeper, holder: MemoryHolder, reader: BodyReader, name: string, source: BodySource | null) {
    this.spool = spool;
    this.holder = holder;
    this.reader = reader;
    this.name = name;
    this.source = source;
  }

  get bytes(): number {
    return (this.file?.writtenBytes ?? 0) + this.partBytes + this.sourceBytes;
  }

  /** Reports the bytes in the source. This may take them, pause the reader, or refuse the holder. */
  setBytes(bytes: number): void {
    if (bytes < this.sourceBytes) this.release(); // the next message has begun
    const addedBytes = bytes - this.sourceBytes;
    this.sourceBytes = bytes;
    this.holder.add('input', addedBytes);
    if (addedBytes > 0 && this.holder.input > SMALL_BYTES) this.spool.onGrown(this);
  }

  /** Call it when a body with a `file` is complete. The reader pauses until it gets all bytes, or null after `release`. */
  readBack(): Promise<Buffer | null> {
    const { promise, resolve } = Promise.withResolvers<Buffer | null>();
    this.onRead = resolve;
    this.enter('complete');
    this.spool.onComplete(this);
    this.takeParts();
    return promise;
  }

  /** Call it when the body is complete without a `file`, or is given up. */
  release(): void {
    this.holder.add('input', -this.sourceBytes - this.partBytes);
    this.holder.add('file', -(this.file?.writtenBytes ?? 0));
    this.file?.close();
    this.onRead?.(null);
    this.sourceBytes = this.partBytes = 0;
    this.file = this.sinceMs = this.onRead = null;
    this.spool.forget(this);
    this.enter('arriving');
  }

  takeParts(): void {
    const before = this.sourceBytes + this.partBytes;
    this.file ??= new SpoolFile();
    for (const part of this.source!.takeParts()) {
      this.file.parts.push(part);
      this.partBytes += part.length;
    }
    this.sourceBytes = 0;
    this.sinceMs = null;
    this.holder.add('input', this.partBytes - before);
  }

  onWritten(bytes: number): void {
    this.file!.writtenBytes += bytes;
    this.partBytes -= bytes;
    this.holder.add('input', -bytes);
    this.holder.add('file', bytes);
  }

  enter(state: UnfinishedBody['state']): void {
    const before = this.state;
    if (state === before) return;
    if (before !== 'arriving') this.reader.resume(this.name);
    this.state = state;
    if (state !== 'arriving') this.reader.pause(this.name, REASONS[state]);
    if (state === 'held' || before === 'held') this.reader.onHeld?.(state === 'held');
  }
}
