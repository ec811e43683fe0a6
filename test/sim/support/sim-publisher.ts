/**
 * A program that publishes to queues of a simulated cluster and waits for confirms. When its node dies, it
 * connects to another one and publishes all unconfirmed messages again.
 */
import type { QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import { Refusal } from '../../../node/broker/base/refusal.ts';
import {
  type Publisher,
  type PublisherSink,
  PublishResult,
  type Route,
} from '../../../node/broker/front-end/session.ts';
import { message } from '../../broker/support/messages.ts';
import type { Random } from '../../fuzz/core/random.ts';
import { bodyOf, Copy, ID_MARK, type Ledger, type QueuePlan } from './ledger.ts';
import type { SimConnection } from './sim-connection.ts';

/** The part of the world that client programs need. */
export interface ClientWorld {
  readonly ledger: Ledger;
  readonly plans: readonly QueuePlan[];
  readonly nowMs: number;
  readonly deaths: number;
  /** Returns null if no node accepts connections now. */
  connect(): SimConnection | null;
  after(delayMs: number, run: () => void): void;
  /** Lets promise callbacks run between events until the promise is settled. */
  onPromise(part: SimConnection['part'], promise: Promise<unknown>): void;
  /** Above 1, most messages are transient. */
  readonly persistentOneIn: number;
  noteIfAway(queue: QueueDefinition): void;
  tally(what: string): void;
  check(assertAll: () => void): void;
}

const SIZES = [0, 10, 10, 10, 100, 100, 1000, 5000];
const LARGE_SIZES = [70_000, 300_000, 700_000];

export class SimPublisher implements PublisherSink {
  private readonly world: ClientWorld;
  private readonly random: Random;
  private readonly windowMax: number;
  private readonly pauseMs: number;
  private readonly largeOneIn: number;
  private connection: SimConnection | null = null;
  private publisher: Publisher | null = null;
  private routes = new Map<string, Route>();
  private readonly unanswered = new Map<number, Copy>();
  private token = 0;
  private channels = 0;
  private isFlowOpen = true;
  isStopped = false;

  constructor(world: ClientWorld, random: Random, largeOneIn: number) {
    this.world = world;
    this.random = random;
    this.windowMax = 1 + random.below(60);
    this.pauseMs = random.pick([10, 30, 100, 200]);
    this.largeOneIn = largeOneIn;
  }

  get isIdle(): boolean {
    return this.unanswered.size === 0;
  }

  get firstUnanswered(): Copy | null {
    return this.unanswered.values().next().value ?? null;
  }

  start(): void {
    if (this.isStopped) return;
    const connection = this.world.connect();
    if (connection === null) {
      this.world.after(100, () => this.start());
      return;
    }
    this.openChannel(connection);
    connection.onLost = () => this.onLost();
    this.goOn(connection);
  }

  /** Prepares `publishTo`, for a client that chooses its publishes itself. */
  openChannel(connection: SimConnection): void {
    this.connection = connection;
    this.publisher = connection.session.createPublisher(this, 1);
    this.channels++;
    this.routes.clear();
    this.token = 0;
    this.isFlowOpen = true;
  }

  private goOn(connection: SimConnection): void {
    connection.later(this.random.below(2 * this.pauseMs), () => {
      if (this.isStopped) return;
      for (let count = 1 + this.random.below(4); count > 0 && this.mayPublish; count--) this.publish(connection);
      if (this.random.oneIn(20)) this.commit(connection);
      this.goOn(connection);
    });
  }

  private get mayPublish(): boolean {
    return this.isFlowOpen && this.unanswered.size < this.windowMax;
  }

  /**
   * Publishes one message to a queue. Returns false if the queue does not exist.
   * @param queueId needed for the exclusive queue of another connection
   */
  publishTo(
    connection: SimConnection,
    plan: QueuePlan,
    isLarge: boolean,
    queueId = connection.find(plan.name)?.id ?? null,
  ): boolean {
    const publisher = this.publisher!;
    const route = this.routeTo(publisher, plan.name);
    if (queueId === null || route === null) return false;
    const { random, world } = this;
    const isPersistent = random.below(4) > 0 && this.token % world.persistentOneIn === 0;
    const priority = random.below(4);
    const bytes = isLarge ? random.pick(LARGE_SIZES) : random.pick(SIZES);
    const name = `${connection.name}.${this.channels}`;
    const token = ++this.token;
    const copy = world.ledger.add(
      (id) => new Copy(id, name, token, plan, queueId, isPersistent, priority, bytes, world.nowMs),
    );
    copy.deathsBefore = world.deaths;
    const content = message('', plan.name, {
      deliveryMode: isPersistent ? 2 : 1,
      priority,
      messageId: `${ID_MARK}${copy.id}${ID_MARK}`,
      body: bodyOf(copy.id, bytes).toString('latin1'),
    });
    this.unanswered.set(token, copy);
    world.ledger.note(copy, `published at ${connection.name}`);
    const result = publisher.publish(route, content, token);
    if (result !== PublishResult.pending) this.onPublishDone(token, result === PublishResult.accepted);
    return true;
  }

  private publish(connection: SimConnection): void {
    const isLarge = this.random.oneIn(this.largeOneIn);
    this.publishTo(connection, this.random.pick(this.world.plans), isLarge);
  }

  /** Imitates tx.commit: sends a barrier, and treats its answer as the confirm of all earlier publishes. */
  private commit(connection: SimConnection): void {
    const plan = this.random.pick(this.world.plans);
    const queue = connection.find(plan.name);
    const copies = [...this.unanswered.values()].filter((copy) => copy.plan === plan && copy.queueId === queue?.id);
    if (queue === null || copies.length === 0) return;
    connection.ask(
      queue,
      (now, sink, token) => now.barrier(sink, token),
      (reply) => {
        this.world.tally(`transaction: ${reply.type}`);
        if (reply.type !== 'stored' || plan.isLossy) return;
        // Queues with x-overflow are excluded, because they may refuse a publish in a separate answer.
        for (const copy of copies) {
          const isAnswered = copy.fate !== 'sent' || plan.arguments.some(([name]) => name === 'x-overflow');
          if (!isAnswered) copy.confirm(this.world.nowMs);
        }
      },
    );
  }

  private routeTo(publisher: Publisher, name: string): Route | null {
    const known = this.routes.get(name);
    if (known !== undefined && publisher.isCurrent(known)) return known;
    const route = publisher.route('', name);
    if (route instanceof Refusal) return null;
    this.routes.set(name, route);
    return route;
  }

  onPublishDone(token: number, isAccepted: boolean): void {
    const copy = this.unanswered.get(token);
    this.world.check(() => {
      if (copy === undefined) throw new Error(`publish #${token} of ${this.connection?.name} was answered twice`);
    });
    this.unanswered.delete(token);
    if (isAccepted) copy!.confirm(this.world.nowMs);
    else copy!.fate = 'refused';
    this.world.ledger.note(copy!, copy!.fate);
    this.world.tally(isAccepted ? 'confirmed' : 'publish refused');
  }

  onPublisherFlow(isOpen: boolean): void {
    this.isFlowOpen = isOpen;
    if (!isOpen) this.world.tally('publisher held');
  }

  private onLost(): void {
    const copies = [...this.unanswered.values()];
    this.unanswered.clear();
    for (const copy of copies) if (copy.fate === 'sent') copy.fate = 'unknown';
    this.connection = null;
    this.world.after(this.random.below(300), () => this.startAgain(copies));
  }

  private startAgain(copies: readonly Copy[]): void {
    if (this.isStopped) return;
    this.start();
    const connection = this.connection as SimConnection | null;
    if (connection === null) return;
    for (const { plan } of copies)
      if (this.publishTo(connection, plan, false)) this.world.tally('published again by its program');
  }

  stop(): void {
    this.isStopped = true;
  }
}
