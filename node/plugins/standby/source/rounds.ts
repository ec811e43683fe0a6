/**
 * Runs the rounds for one connection of a standby, on the node of the first site that has accepted it:
 *
 *   every node marks its removals  ->  (one moment: the definitions)  ->  every node cuts its additions
 *
 * A moved message is stored in its target before it leaves its source. So a removal that precedes a mark has its addition
 * before every cut, and the round includes all messages that were live at that moment.
 *
 * Time and the network are injected, so that the simulator can run it.
 *
 * Source: docs/decisions/0051-standby-site.md.
 */
import type { QueueDefinition } from '../../../../cluster/metadata/definitions.ts';
import { siteOf } from '../../../../cluster/metadata/site.ts';
import { type MetadataClient, MetadataUnavailable } from '../../../../cluster/metadata-client.ts';
import {
  BlockReader,
  NO_BODY,
  type QueueName,
  type RoundEnd,
  type RoundHead,
  type ScanRequest,
} from '../../../../proto/standby/blocks.ts';
import type { FollowRequest } from '../../../../proto/standby/calls.ts';
import { delay, type Timers } from '../../../base/timers.ts';
import type { Broker } from '../../../broker/broker.ts';
import { isStream, type Stream } from '../../../broker/stream/stream.ts';
import { copiedQueues, type IsCopied } from '../copied.ts';
import { ChangedRows } from './changed-rows.ts';
import { FIRST_EPOCH, TAPS_PER_FEED } from './feed.ts';
import type { FeedAnswer, FeedQuestion, FeedStep } from './feeds.ts';
import { type StreamLink, StreamRounds, type StreamsSent } from './stream-rounds.ts';

/** Longest wait for the metadata or a stream. */
const ANSWER_MS = 3000;
/** Pause between two questions to a node whose scans have nothing to send. */
const SCAN_POLL_MS = 10;
const REQUESTS_PER_QUESTION = 1000;
const PIECES_AT_ONCE = 2;
const AWAITED_MAX = 5;
/** Keeps the numbers of taps below 2^53. */
const FEED_NUMBERS = 2 ** 20;

export interface RoundsParts {
  readonly broker: Pick<Broker, 'clock' | 'topology'>;
  readonly metadata: MetadataClient;
  readonly timers: Timers;
  /** The interval of the rounds. */
  readonly roundMs: number;
  /** A queue that has been down for this long is skipped. */
  readonly skipMs: number;
  /** Asks `Feeds` on a node, which may be this one. Resolves with null without an answer. */
  ask(nodeId: string, question: FeedQuestion): Promise<FeedAnswer | null>;
  /** Resolves when the link has room again. Rejects if it has ended. */
  send: StreamLink['send'];
}

interface NodeFeed {
  readonly nodeId: string;
  readonly number: number;
  readonly reader: BlockReader<RoundHead>;
  readonly requests: ScanRequest[];
  isScanning: boolean;
}

export class Rounds implements StreamLink {
  readonly rows: ChangedRows;
  readonly send: StreamLink['send'];
  private readonly parts: RoundsParts;
  private readonly request: FollowRequest;
  private readonly isCopied: IsCopied;
  private readonly streams: StreamRounds;
  /** By node. A feed is dropped when an answer is missing. */
  private readonly feeds = new Map<string, NodeFeed>();
  private openedCount = 0;
  /** The newest tap of each queue. */
  private readonly taps = new Map<number, { readonly epoch: number; readonly feed: NodeFeed }>();
  private downSinceMs = new Map<number, number>();
  /** Added to this node's monotonic time, it gives a time that the clock of the standby has reached. */
  private standbyOffsetMs = 0;

  constructor(parts: RoundsParts, request: FollowRequest) {
    this.parts = parts;
    this.request = request;
    this.send = parts.send;
    this.isCopied = copiedQueues(request.exclude);
    this.rows = new ChangedRows(parts.metadata.view);
    this.streams = new StreamRounds(this, request.streams, this.isCopied);
    this.onStandbyTime(request.timeMs);
  }

  private get nowMs(): number {
    return this.parts.broker.clock.monotonicMs();
  }

  onStandbyTime(timeMs: number): void {
    this.standbyOffsetMs = timeMs - this.nowMs;
  }

  onScanRequests(requests: readonly ScanRequest[]): void {
    const feeds = new Map(Array.from(this.feeds.values(), (feed) => [feed.number, feed]));
    for (const request of requests) feeds.get(Math.floor(request.tap / TAPS_PER_FEED))?.requests.push(request);
  }

  /** Rejects when the link has ended. */
  async run(): Promise<never> {
    try {
      for (;;) {
        const untilMs = this.nowMs + this.parts.roundMs;
        await this.round();
        await Promise.all(Array.from(this.feeds.values(), (feed) => this.sendScans(feed, untilMs)));
        await delay(this.parts.timers, Math.max(0, untilMs - this.nowMs));
      }
    } finally {
      for (const feed of this.feeds.values()) void this.ask(feed, { step: 'end' });
    }
  }

  private async round(): Promise<void> {
    const { metadata, broker } = this.parts;
    await this.send({ type: 'begin' });
    const [timeMs, standbyTimeMs] = [broker.clock.wallMs(), Math.floor(this.nowMs + this.standbyOffsetMs)];
    const isLast = siteOf(metadata.view).role === 'retired';
    const nodes = [...metadata.view.rows('nodes')];
    await Promise.all(nodes.map(({ nodeId }) => this.open(nodeId)));
    const marks = await Promise.all([...this.feeds.values()].map((feed) => this.ask(feed, { step: 'mark' })));
    await this.streams.mark(this.ledStreams());

    const marked = [...this.feeds.values()];
    const isCurrent = await this.catchUp(nodes.every(({ nodeId }) => this.feeds.has(nodeId)));
    const [queues, rows, lastQueueId] = [this.copiedQueues(), this.rows.take(), this.rows.lastQueueId];
    const led = this.ledStreams();

    await Promise.all(marked.flatMap((feed) => [this.ask(feed, { step: 'cut' }), this.forward(feed, false)]));
    for (const head of rows) await this.send(head);
    const streams = await this.streams.cut(
      led.filter(({ definition }) => this.feeds.has(definition.leader)),
      (id) => !broker.topology.queuesById.has(id),
    );
    const { skipped, awaited } = this.review(queues, streams.results);
    await this.send({
      type: 'end',
      isWhole: isCurrent && awaited.length === 0 && marked.every((feed) => this.isOpen(feed)),
      ...{ isLast, timeMs, standbyTimeMs, lastQueueId, skipped, awaited },
      bytes: marks.reduce((sum, mark) => sum + (mark?.bytes ?? 0), streams.bytes),
    });
  }

  /**
   * Resolves with true if this node knows every leader and definition. A node that has not answered may have been elected
   * without its knowledge, which only a command reveals.
   */
  private async catchUp(haveAllAnswered: boolean): Promise<boolean> {
    const { metadata } = this.parts;
    if (haveAllAnswered && metadata.catchUp() === null) return true;
    const reply = metadata
      .propose({ type: 'batch', commands: [] })
      .catch((error: unknown) => (error instanceof MetadataUnavailable ? null : Promise.reject(error)));
    return (await this.inTime(reply)) !== null;
  }

  /** Finds the queues whose changes the round lacks. */
  private review(
    queues: readonly QueueDefinition[],
    streams: StreamsSent['results'],
  ): Pick<RoundEnd, 'skipped' | 'awaited'> {
    const [skipped, awaited]: [QueueName[], QueueName[]] = [[], []];
    const [{ nowMs }, earlier] = [this, this.downSinceMs];
    this.downSinceMs = new Map();
    for (const queue of queues) {
      const { id, vhost, name, type } = queue;
      if (type === 'stream' ? streams.get(id) === 'sent' : this.isTapped(queue)) continue;
      const sinceMs = streams.has(id) ? nowMs : (earlier.get(id) ?? nowMs);
      this.downSinceMs.set(id, sinceMs);
      if (nowMs - sinceMs >= this.parts.skipMs) skipped.push({ id, vhost, name });
      else if (awaited.length < AWAITED_MAX) awaited.push({ id, vhost, name });
    }
    const { queuesById } = this.parts.broker.topology;
    for (const id of this.taps.keys()) if (id <= this.rows.lastQueueId && !queuesById.has(id)) this.taps.delete(id);
    return { skipped, awaited };
  }

  private isTapped({ id, epoch, leader }: QueueDefinition): boolean {
    const tap = this.taps.get(id);
    // A new queue has no messages until its first leader has opened it.
    if (tap === undefined) return epoch === FIRST_EPOCH && this.feeds.has(leader);
    return tap.epoch === epoch && this.isOpen(tap.feed);
  }

  private copiedQueues(): QueueDefinition[] {
    return [...this.parts.metadata.view.rows('queues')].filter(this.isCopied);
  }

  /** Leaves out the streams without a running leader, whose questions would wait. */
  private ledStreams(): Stream[] {
    const { queuesById } = this.parts.broker.topology;
    const queues = [...this.parts.metadata.view.rows('queues')];
    const led = queues.filter(({ type, leader }) => type === 'stream' && this.feeds.has(leader));
    return led.flatMap(({ id }) => queuesById.get(id)?.queue ?? []).filter((queue) => isStream(queue));
  }

  private async open(nodeId: string): Promise<void> {
    if (this.feeds.has(nodeId)) return;
    const number = this.openedCount++ % FEED_NUMBERS;
    const feed: NodeFeed = { nodeId, number, reader: new BlockReader(), requests: [], isScanning: false };
    this.feeds.set(nodeId, feed);
    await this.ask(feed, { step: 'open', number: feed.number, exclude: this.request.exclude });
  }

  private isOpen(feed: NodeFeed): boolean {
    return this.feeds.get(feed.nodeId) === feed;
  }

  private async ask(feed: NodeFeed, step: FeedStep): Promise<FeedAnswer | null> {
    if (!this.isOpen(feed)) return null;
    const answer = await this.parts.ask(feed.nodeId, { ...step, feed: `${this.request.id} ${feed.number}` });
    if (answer === null && this.isOpen(feed)) this.feeds.delete(feed.nodeId);
    return answer;
  }

  /** Sends the blocks that a node has. Resolves with false if there were none. */
  private async forward(feed: NodeFeed, withScans: boolean): Promise<boolean> {
    const pieces = [this.ask(feed, { step: 'take', withScans })];
    let hasSent = false;
    for (let next = pieces.shift(); next !== undefined; next = pieces.shift()) {
      const piece = await next;
      if (piece === null || !this.isOpen(feed)) break;
      feed.isScanning = piece.isScanning === true;
      // A busy node answers only once in each of its turns. Its answers keep their order.
      while (piece.hasMore === true && pieces.length < PIECES_AT_ONCE) {
        pieces.push(this.ask(feed, { step: 'take', withScans: false }));
      }
      for (const { head, body } of feed.reader.push(piece.attachment ?? NO_BODY)) {
        for (const { queue, epoch } of head.type === 'taps' ? head.taps : []) {
          if (epoch >= (this.taps.get(queue)?.epoch ?? 0)) this.taps.set(queue, { epoch, feed });
        }
        await this.send(head, body);
        hasSent = true;
      }
    }
    return hasSent;
  }

  /** Uses the time between two rounds. If the rounds leave none, the scans still get half an interval. */
  private async sendScans(feed: NodeFeed, roundDueMs: number): Promise<void> {
    const untilMs = Math.max(roundDueMs, this.nowMs + this.parts.roundMs / 2);
    while (this.isOpen(feed) && (feed.isScanning || feed.requests.length > 0) && this.nowMs < untilMs) {
      const requests = feed.requests.splice(0, REQUESTS_PER_QUESTION);
      if (requests.length > 0) await this.ask(feed, { step: 'scan', requests });
      if (!(await this.forward(feed, true))) await delay(this.parts.timers, SCAN_POLL_MS);
    }
  }

  inTime<T>(answer: Promise<T>): Promise<T | null> {
    const timeout = Promise.withResolvers<null>();
    const timer = this.parts.timers.after(ANSWER_MS, () => timeout.resolve(null));
    return Promise.race([answer, timeout.promise]).finally(() => timer.cancel());
  }
}
