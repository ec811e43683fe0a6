/**
 * A standby that follows a simulated cluster. The rounds, the feeds, the follower and the copy are those of the product.
 * The link between the sites and the questions between the nodes are simulated: they are slow, and sometimes fail.
 */

import type { Timers } from '../../../node/base/timers.ts';
import { copiedQueues } from '../../../node/plugins/standby/copied.ts';
import { Copy } from '../../../node/plugins/standby/copy/copy.ts';
import { exportCopy } from '../../../node/plugins/standby/copy/export.ts';
import { Follower } from '../../../node/plugins/standby/copy/follower.ts';
import { type FeedAnswer, type FeedQuestion, Feeds } from '../../../node/plugins/standby/source/feeds.ts';
import { Rounds } from '../../../node/plugins/standby/source/rounds.ts';
import { decodeMessages } from '../../../proto/backup/contents.ts';
import { FrameKind, FrameReader } from '../../../proto/backup/frames.ts';
import { AddressCache } from '../../../proto/entry/address-cache.ts';
import { type Block, BlockReader, encodeBlock, NO_BODY, type RoundHead } from '../../../proto/standby/blocks.ts';
import type { Random } from '../../fuzz/core/random.ts';
import { SimDatabase } from '../../support/storage/sim-database.ts';
import type { BrokerPart } from './broker-part.ts';
import type { BrokerWorld } from './broker-world.ts';

const ROUND_MS = 100;
const SILENCE_MS = 1500;
const QUESTION_MS = 300;

class LinkEnded extends Error {}

/** What a takeover would restore. */
export interface Takeover {
  /** The time of the world at which the last complete round began. */
  readonly roundAtMs: number;
  readonly skipped: readonly string[];
  readonly bodies: ReadonlyMap<string, readonly string[]>;
}

export class SimStandby {
  /** False ends the faults of the link and of the questions. */
  isFaulty = true;
  skipMs = Infinity;
  private readonly world: BrokerWorld;
  private readonly random: Random;
  private readonly keptBytesMax: number;
  private readonly questionMsMax: number;
  private readonly feeds = new WeakMap<BrokerPart, Feeds>();
  private readonly lastDueMs = new Map<string, number>();
  private database: SimDatabase;
  private connection: { isOpen: boolean } | null = null;
  private connectionCount = 0;
  /** True while the world stands still, so that a crashed copy can be read. */
  private isInspected = false;

  constructor(world: BrokerWorld, random: Random) {
    this.world = world;
    this.random = random;
    this.keptBytesMax = random.pick([100_000, 10_000_000, 10_000_000]);
    this.questionMsMax = random.pick([2, 20, 40]);
    this.database = new SimDatabase((run) => (this.isInspected ? queueMicrotask(run) : world.after(0.5, run)));
    world.hasFrontEnds = true; // for the promises
    this.restart();
  }

  breakLink(): void {
    if (this.connection !== null) this.connection.isOpen = false;
  }

  /** Ends the process of the standby with a power failure. */
  restart(): void {
    this.breakLink();
    this.database = this.database.crash(this.random.below(2));
    const { database } = this;
    Copy.open(database)
      .then(async (copy) => {
        if (copy.state === null) await copy.setState({ origin: '', generation: 0, round: null });
        while (database === this.database) await this.follow(copy);
      })
      .catch((error: unknown) => this.world.fail(error));
  }

  /** Returns what the copy would have after a power failure now, or null before the first complete round. */
  async takeOver(): Promise<Takeover | null> {
    this.isInspected = true;
    const copy = await Copy.open(this.database.survivor(0));
    const file = copy.state?.round ? Buffer.concat(await Array.fromAsync(exportCopy(copy))) : null;
    this.isInspected = false;
    if (file === null) return null;
    const [header, ...frames] = new FrameReader().push(file);
    const queues: { name: string }[] = JSON.parse(header!.payload.toString()).queues;
    const bodies = new Map(queues.map(({ name }): [string, string[]] => [name, []]));
    for (const { queue, payload } of frames.filter(({ kind }) => kind === FrameKind.messages)) {
      for (const message of decodeMessages(payload, new AddressCache())) {
        bodies.get(queues[queue]!.name)!.push(message.body().toString().trimEnd());
      }
    }
    const { timeMs, skipped } = copy.state!.round!;
    return { roundAtMs: timeMs, skipped: skipped.map(({ name }) => name), bodies };
  }

  private pause(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.world.after(delayMs, resolve));
  }

  private async follow(copy: Copy): Promise<void> {
    const { world, random } = this;
    const connection = { isOpen: true };
    this.connection = connection;
    await this.pause(random.below(100));
    const part = world.brokerOf(random.pick(world.nodes));
    if (part === null || !connection.isOpen) return;
    const delayMs = random.pick([1, 20, 75]);
    const inbox: Block<RoundHead>[] = [];
    const reader = new BlockReader<RoundHead>();
    let beganAtMs = 0;
    const send = async (head: RoundHead, body = NO_BODY): Promise<void> => {
      if (!connection.isOpen || part.broker === null) throw new LinkEnded();
      if (head.type === 'begin') beganAtMs = world.nowMs;
      // The wall clocks of the nodes are wrong.
      const bytes = encodeBlock({ head: head.type === 'end' ? { ...head, timeMs: beganAtMs } : head, body });
      world.after(delayMs, () => inbox.push(...reader.push(Buffer.concat(bytes))));
      if (this.isFaulty && random.oneIn(300)) await this.pause(random.below(300));
    };
    const { metadata } = part.metadata.member;
    const ask = (nodeId: string, question: FeedQuestion) => this.ask(part, nodeId, question);
    const parts = {
      broker: part.broker!,
      metadata,
      timers: timersOf(part),
      roundMs: ROUND_MS,
      skipMs: this.skipMs,
      ask,
      send,
    };
    const rounds = new Rounds(parts, { id: String(++this.connectionCount), exclude: null, timeMs: 0, streams: [] });
    metadata.subscribe({ onChanges: (changes) => rounds.rows.onChanges(changes) });
    const follower = await Follower.start(copy, copiedQueues(null), {
      requestScans: (requests) => {
        world.tally('standby: scan', requests.length);
        world.after(delayMs, () => rounds.onScanRequests(requests));
      },
      onRound: (_end, isComplete) => world.tally(`standby: ${isComplete ? 'complete' : 'incomplete'} round`),
    });
    rounds.run().catch((error: unknown) => error instanceof LinkEnded || world.fail(error));
    for (let heardAtMs = world.nowMs; connection.isOpen && world.nowMs < heardAtMs + SILENCE_MS;) {
      const block = inbox.shift();
      if (block !== undefined) heardAtMs = world.nowMs;
      await (block === undefined ? this.pause(5) : follower.onBlock(block));
    }
    connection.isOpen = false;
  }

  private ask(asker: BrokerPart, nodeId: string, question: FeedQuestion): Promise<FeedAnswer | null> {
    const { world, random } = this;
    const node = world.nodes.find((one) => one.nodeId === nodeId);
    const part = node === undefined ? null : world.brokerOf(node);
    // Questions and answers keep their order, as on a link.
    const delayMs = (way: string): number => {
      const dueMs = world.nowMs + (question.step === 'take' ? 1 : random.below(this.questionMsMax));
      this.lastDueMs.set(way, Math.max(dueMs, (this.lastDueMs.get(way) ?? 0) + 0.01));
      return this.lastDueMs.get(way)! - world.nowMs;
    };
    return new Promise((resolve) => {
      asker.process.machine.post(part === null ? 1 : QUESTION_MS, () => resolve(null));
      part?.process.machine.post(delayMs(`to ${nodeId}`), () => {
        const answer = this.feedsOf(part).answer(question);
        if (!this.isFaulty || !random.oneIn(1000))
          asker.process.machine.post(delayMs(`from ${nodeId}`), () => resolve(answer));
      });
    });
  }

  private feedsOf(part: BrokerPart): Feeds {
    const paced = async (read: () => Promise<unknown>): Promise<void> => {
      await read();
      await this.pause(5);
    };
    const { keptBytesMax } = this;
    return this.feeds.getOrInsertComputed(
      part,
      () => new Feeds({ broker: part.broker!, timers: timersOf(part), keptBytesMax, paced }),
    );
  }
}

function timersOf({ process }: BrokerPart): Timers {
  return {
    after: (delayMs, run) => {
      let isCancelled = false;
      process.machine.after(delayMs, () => isCancelled || run());
      return {
        cancel: () => {
          isCancelled = true;
        },
      };
    },
  };
}
