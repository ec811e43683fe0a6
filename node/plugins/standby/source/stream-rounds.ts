/**
 * The streams' part of the rounds. They need no taps, because an offset says what the standby has. The node that runs the
 * rounds reads them like a client. Of an excluded stream, it sends only the offsets.
 */
import { encodeChunks } from '../../../../proto/backup/contents.ts';
import type { RoundHead, Tracking } from '../../../../proto/standby/blocks.ts';
import { Refusal } from '../../../broker/base/refusal.ts';
import { SLICE_BYTES_MAX } from '../../../broker/queue/inspection/browser.ts';
import type { Stream, StreamTracking } from '../../../broker/stream/stream.ts';
import type { IsCopied } from '../copied.ts';

const STREAMS_AT_ONCE = 16;
/** After this many bytes in a round, each stream gets only one more read, so that the queues have their turn. */
const ROUND_BYTES = 32 * 1024 * 1024;

export interface StreamLink {
  send(head: RoundHead, body?: Buffer): Promise<void>;
  /** Resolves with null if the answer takes too long. */
  inTime<T>(answer: Promise<T>): Promise<T | null>;
}

export interface StreamsSent {
  /** The streams that have answered, and whether the standby has got all of their messages. */
  readonly results: ReadonlyMap<number, 'sent' | 'behind'>;
  readonly bytes: number;
}

export class StreamRounds {
  private readonly link: StreamLink;
  private readonly isCopied: IsCopied;
  /** The next offset that the standby needs, and its last block `stream` as text. */
  private sent: Map<number, { offset: number; text: string }>;
  private marked = new Map<number, Tracking | null>();
  private leftBytes = 0;

  constructor(link: StreamLink, offsets: Iterable<readonly [id: number, offset: number]>, isCopied: IsCopied) {
    this.link = link;
    this.isCopied = isCopied;
    this.sent = new Map(Array.from(offsets, ([id, offset]) => [id, { offset, text: '' }]));
  }

  /** A stored offset is a removal, and a publishing id must not be ahead of the messages. So both are read first. */
  async mark(streams: readonly Stream[]): Promise<void> {
    this.marked = new Map();
    await eachOf(streams, async (stream) => {
      const tracking = await this.ask(stream.tracking());
      this.marked.set(stream.id, tracking && textsOf(tracking));
    });
  }

  async cut(streams: readonly Stream[], isDeleted: (id: number) => boolean): Promise<StreamsSent> {
    for (const id of this.sent.keys()) if (isDeleted(id)) this.sent.delete(id);
    const results = new Map<number, 'sent' | 'behind'>();
    let bytes = 0;
    this.leftBytes = ROUND_BYTES;
    await eachOf(streams, async (stream) => {
      const tracking = this.marked.get(stream.id); // absent for a stream that was declared since
      const status = tracking === null ? null : await this.ask(stream.streamStatus());
      if (status === null) return;
      const isCopied = this.isCopied(stream.definition);
      const result = await this.sendChunks(stream, isCopied ? status.nextOffset : 0);
      if (result !== null) results.set(stream.id, result);
      if (isCopied) bytes += status.diskBytes;
      if (result !== 'sent' || !tracking) return;
      const firstOffset = isCopied ? status.firstOffset : status.nextOffset;
      const head = { type: 'stream', queue: stream.id, firstOffset, tracking } as const;
      const [sent, text] = [this.sent.get(stream.id)!, JSON.stringify(head)];
      if (text !== sent.text) await this.link.send(head);
      sent.text = text;
    });
    return { results, bytes };
  }

  private async sendChunks(stream: Stream, endOffset: number): Promise<'sent' | 'behind' | null> {
    const sent = this.sent.getOrInsert(stream.id, { offset: 0, text: '' });
    if (sent.offset > endOffset) {
      Object.assign(sent, { offset: 0, text: '' });
      await this.link.send({ type: 'rewind', queue: stream.id });
    }
    for (let isFirst = true; sent.offset < endOffset; isFirst = false) {
      if (!isFirst && this.leftBytes <= 0) return 'behind';
      const chunks = await this.ask(stream.browse({ type: 'offset', offset: sent.offset }, SLICE_BYTES_MAX));
      if (chunks === null) return null;
      const last = chunks.at(-1);
      if (last === undefined) break;
      const body = Buffer.concat(encodeChunks(chunks));
      const count = chunks.reduce((sum, { records }) => sum + records, 0);
      sent.offset = last.firstOffset + last.records;
      this.leftBytes -= body.length;
      await this.link.send({ type: 'chunks', queue: stream.id, nextOffset: sent.offset, count }, body);
    }
    return 'sent';
  }

  /** Resolves with null if the stream is deleted, down or slow. */
  private ask<T>(answer: Promise<T>): Promise<T | null> {
    return this.link.inTime(
      answer.catch((error: unknown) => (error instanceof Refusal ? null : Promise.reject(error))),
    );
  }
}

async function eachOf(streams: readonly Stream[], run: (stream: Stream) => Promise<void>): Promise<void> {
  const left = streams.values();
  const work = async (): Promise<void> => {
    for (const stream of left) await run(stream);
  };
  await Promise.all(Array.from({ length: Math.min(STREAMS_AT_ONCE, streams.length) }, work));
}

function textsOf({ offsets, writers }: StreamTracking): Tracking {
  const rowsOf = (table: typeof offsets) => Array.from(table, ([name, value]) => [name, String(value)] as const);
  return { offsets: rowsOf(offsets), writers: rowsOf(writers) };
}
