/**
 * Removes obsolete records from the queue of retained messages, in an order that is safe if the node crashes:
 *
 *   1. A replaced record is settled after its replacement is stored. Otherwise, the topic could lose both.
 *   2. The final record of a topic (a deletion, or an expired message) is settled after step 1 is stored. Otherwise, a
 *      replaced message could come back.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { Slices } from '../../../base/slices.ts';
import { type HolderId, type Queue, SettleOutcome } from '../../../broker/queue/queue.ts';

/** Records are collected for this long, so that many of them share the commits of one round. */
const ROUND_MS = 50;

export interface RecordId {
  readonly epoch: number;
  readonly position: number;
}

export class Compaction {
  private readonly queue: Pick<Queue, 'barrier' | 'settle'>;
  private readonly holder: HolderId;
  private readonly replaced: RecordId[] = [];
  private readonly final: RecordId[] = [];
  private state: 'idle' | 'running' | 'stopped' = 'idle';

  constructor(queue: Pick<Queue, 'barrier' | 'settle'>, holder: HolderId) {
    this.queue = queue;
    this.holder = holder;
  }

  remove(kind: 'replaced' | 'final', { epoch, position }: RecordId): void {
    this[kind].push({ epoch, position });
    if (this.state === 'idle') void this.run();
  }

  /** The next leader finds the remaining records and removes them. */
  stop(): void {
    this.state = 'stopped';
  }

  private async run(): Promise<void> {
    this.state = 'running';
    while (this.state === 'running') {
      await pause(ROUND_MS);
      for (const records of [this.replaced.splice(0), this.final.splice(0)]) await this.settleAfterCommit(records);
      if (this.state === 'running' && this.replaced.length + this.final.length === 0) this.state = 'idle';
    }
  }

  private async settleAfterCommit(records: readonly RecordId[]): Promise<void> {
    if (records.length === 0 || this.state === 'stopped') return;
    const isStored = await new Promise<boolean>((resolve) => {
      this.queue.barrier({ onQueueReply: (_queue, _token, { type }) => resolve(type === 'stored') }, 0);
    });
    if (!isStored) this.stop();
    for await (const batch of new Slices().batches(records)) {
      if (this.state !== 'running') return;
      for (const { epoch, position } of batch) this.queue.settle(this.holder, epoch, position, SettleOutcome.accept);
    }
  }
}
