/**
 * Empties the queues of one broker into those of another, over one connection. Each queue keeps its order.
 *
 * A message that returns to its queue uses up one of its deliveries. So a flow is stopped only while its destination
 * confirms, and a flow whose destination refuses keeps waiting without delaying the others.
 */
import type * as api from '../../plugin-api/index.ts';

/** The interval of the counts: while messages move, and of all queues. */
const BUSY_MS = 50;
const IDLE_MS = 2000;
/** This many queues move at the same time, and give way to others after `TURN_MS`. */
const MOVING_MAX = 16;
const TURN_MS = 2000;
/** Includes the flows that are stuck. */
const FLOWS_MAX = 128;
const STUCK_MS = 3000;
const PREFETCH = 500;

export type Destination = Pick<api.Forwarding, 'to' | 'change'> & { readonly prefetch?: number | undefined };

export class Backlog {
  readonly name: string;
  /** The end of our consumer deletes an auto-delete queue, so that moves in one turn. */
  readonly isAutoDelete: boolean;
  readonly isDelayQueue: boolean;
  ready = 0;
  taken = 0;
  moved = 0;
  /** Why the queue cannot be counted. */
  fault: string | null = null;
  flow: api.Flow | null = null;
  isStopping = false;
  /** When the last flow began, and when it last got a confirm. */
  startedAtMs = 0;
  movedAtMs = 0;

  constructor(name: string, isAutoDelete: boolean, isDelayQueue: boolean) {
    this.name = name;
    this.isAutoDelete = isAutoDelete;
    this.isDelayQueue = isDelayQueue;
  }

  get left(): number {
    return this.ready + this.taken - this.moved;
  }

  get isDone(): boolean {
    return this.left === 0 && this.flow === null && this.fault === null;
  }

  isStuck(nowMs: number): boolean {
    return this.fault !== null || (this.flow !== null && this.left > 0 && nowMs - this.movedAtMs > STUCK_MS);
  }
}

export class Backlogs {
  readonly all: readonly Backlog[];
  private readonly task: api.Task;
  private readonly from: api.Broker;
  private countedAtMs = 0;

  constructor(task: api.Task, from: api.Broker, all: readonly Backlog[]) {
    this.task = task;
    this.from = from;
    this.all = all;
  }

  async count(backlogs = this.all): Promise<void> {
    if (backlogs === this.all) this.countedAtMs = this.task.nowMs();
    for (const backlog of backlogs) {
      try {
        backlog.ready = (await this.from.call('queue.declare', { queue: backlog.name, passive: true })).messageCount;
        backlog.fault = null;
      } catch (error) {
        // A queue whose node is down also gets 404, with another text.
        const { message } = error as api.BrokerError;
        [backlog.ready, backlog.fault] = [0, message.includes('no queue') ? null : message];
      }
    }
  }

  /**
   * Moves messages until the run ends, also those that arrive later.
   * @param destinationOf returns null if the queue is gone on the destination
   */
  async move(destinationOf: (queue: string) => Promise<Destination | null>, onCounts: () => Promise<void>) {
    const { task, all } = this;
    const nowMs = task.nowMs();
    const flowing = all.filter(({ flow }) => flow !== null);
    const moving = flowing.filter((backlog) => !backlog.isStuck(nowMs));
    const filled = all.filter(({ flow, ready }) => flow === null && ready > 0);
    const isDelaysTurn = [...moving, ...filled].every(({ isDelayQueue }) => isDelayQueue);
    const waiting = filled
      .filter((it) => isDelaysTurn || !it.isDelayQueue)
      .sort((a, b) => a.startedAtMs - b.startedAtMs);
    const room = Math.min(MOVING_MAX - moving.length, FLOWS_MAX - flowing.length);
    for (const backlog of waiting.splice(0, Math.max(0, room)))
      await this.start(backlog, await destinationOf(backlog.name));
    for (const backlog of moving) {
      const isConfirming = nowMs - backlog.movedAtMs < 2 * BUSY_MS && !backlog.isAutoDelete;
      const isTurnOver = waiting.length > 0 && isConfirming && nowMs - backlog.startedAtMs > TURN_MS;
      if ((backlog.left === 0 || isTurnOver) && !backlog.isStopping) task.after(0, () => this.stop(backlog));
    }
    await onCounts();
    const busy = all.filter(({ isDone }) => !isDone);
    task.after(busy.some((backlog) => !backlog.isStuck(nowMs)) ? BUSY_MS : IDLE_MS, async () => {
      // What expires in a delay queue appears in another queue.
      const isDue = task.nowMs() - this.countedAtMs >= IDLE_MS || busy.every(({ isDelayQueue }) => isDelayQueue);
      await this.count(isDue ? all : busy.filter(({ flow }) => flow !== null));
      await this.move(destinationOf, onCounts);
    });
  }

  private async start(backlog: Backlog, destination: Destination | null): Promise<void> {
    if (destination === null) return void (backlog.ready = 0);
    backlog.startedAtMs = backlog.movedAtMs = this.task.nowMs();
    backlog.flow = await this.from.forward({
      queue: backlog.name,
      to: destination.to,
      ackMode: 'on-confirm',
      prefetch: destination.prefetch ?? PREFETCH,
      isRouteRequired: true,
      change: (message) => {
        backlog.taken++;
        backlog.ready = Math.max(0, backlog.ready - 1);
        return destination.change(message);
      },
      onForwarded: (count) => {
        backlog.moved += count;
        backlog.movedAtMs = this.task.nowMs();
      },
    });
  }

  private async stop(backlog: Backlog): Promise<void> {
    if (backlog.isStopping || backlog.flow === null) return;
    backlog.isStopping = true;
    await backlog.flow.stop();
    await this.count([backlog]);
    [backlog.flow, backlog.isStopping, backlog.taken] = [null, false, backlog.moved];
  }
}
