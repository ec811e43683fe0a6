/**
 * Fixes the messages that one round of a backup saves, in two steps on all leaders:
 *
 *   watch every queue  ->  (one moment)  ->  cut every queue at its end
 *
 * The broker stores a moved message in its target before it removes the original. So at that moment, each message is below
 * the cut of some queue, whose watch keeps it if it leaves. A message that moves between the steps is saved in both queues.
 */
import { randomUUID } from 'node:crypto';
import type { Cursors } from '../../broker/queue/contents/backup-watches.ts';
import type { Queue } from '../../broker/queue/queue.ts';
import type { Answers } from './leader-answers.ts';
import type { Leaders } from './leaders.ts';
import { slicesIn } from './small-queues.ts';
import type { WatchStep } from './watches.ts';

/** Pause between two questions for the urgent queues of a node. They also keep its watches alive. */
const POLL_MS = 100;

export class Cut {
  readonly id = randomUUID();
  /** The ids of the queues whose watches are filling up. */
  readonly urgent = new Set<number>();
  /** The node that was asked to watch a queue, by the id of the queue. */
  readonly nodes = new Map<number, string>();
  /** The slices that `readAhead` has fetched, by the id of the queue. */
  private readonly ahead = new Map<number, Answers['slice']>();
  private readonly leaders: Leaders;
  private isEnded = false;

  constructor(leaders: Leaders) {
    this.leaders = leaders;
  }

  /** A node that is down watches nothing. */
  async watch(sources: readonly { readonly queue: Queue; readonly until: number }[]): Promise<void> {
    const byNode = new Map<string, [number, number][]>();
    for (const { queue, until } of sources) {
      const { leader } = queue.definition;
      this.nodes.set(queue.id, leader);
      if (!byNode.has(leader)) byNode.set(leader, []);
      byNode.get(leader)!.push([queue.id, until]);
    }
    await Promise.all(Array.from(byNode, ([nodeId, queues]) => this.tell(nodeId, { type: 'watch', queues })));
  }

  async fix(): Promise<void> {
    await Promise.all(Array.from(new Set(this.nodes.values()), (nodeId) => this.poll(nodeId, 'cut')));
  }

  /** Asks each node once for the next slices of those of its queues that are small. */
  async readAhead(sources: readonly { readonly queue: Queue; readonly cursors: Cursors }[]): Promise<void> {
    const watched = sources.filter(({ queue }) => this.nodes.has(queue.id));
    const byNode = Map.groupBy(watched, ({ queue }) => this.nodes.get(queue.id)!);
    const read = async ([nodeId, own]: [string, typeof watched]): Promise<void> => {
      const small = own.map(({ queue, cursors }) => [queue.id, cursors] as const);
      const answer = await this.leaders.askSmall(nodeId, { cutId: this.id, small });
      if (answer !== null) for (const [queueId, slice] of slicesIn(answer)) this.ahead.set(queueId, slice);
    };
    await Promise.all(Array.from(byNode, read));
  }

  /** Resolves with the next slice of a queue, or with null if it was deleted. @throws AdminRefusal */
  async slice(queue: Queue, cursors: Cursors, until: number | null): Promise<Answers['slice'] | null> {
    const slice = this.ahead.get(queue.id);
    this.ahead.delete(queue.id);
    return (
      slice ?? this.leaders.ask(queue, { type: 'slice', cursors, until, cutId: this.id }, this.nodes.get(queue.id))
    );
  }

  end(): void {
    this.isEnded = true;
    for (const nodeId of new Set(this.nodes.values())) void this.tell(nodeId, { type: 'end' });
  }

  private async poll(nodeId: string, type: 'cut' | 'poll'): Promise<void> {
    if (this.isEnded) return;
    for (const id of await this.tell(nodeId, { type })) this.urgent.add(id);
    setTimeout(() => void this.poll(nodeId, 'poll'), POLL_MS).unref();
  }

  private tell(nodeId: string, step: WatchStep): Promise<readonly number[]> {
    return this.leaders.tellWatches(nodeId, this.id, step);
  }
}
