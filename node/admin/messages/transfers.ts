/** The running and the most recent transfers of this node. They are kept in memory only. */
import { Refusal } from '../../broker/base/refusal.ts';
import type { Log } from '../../plugin-api/log.ts';
import { isActive, type TransferStatus } from './message-operations.ts';
import type { Transfer } from './transfer.ts';

export const RUNNING_COUNT_MAX = 16;
export const KEPT_COUNT_MAX = 100;

export class Transfers {
  private readonly log: Log;
  /** Oldest first, with the promise of each one's end. */
  private readonly all = new Map<Transfer, Promise<void>>();

  constructor(log: Log) {
    this.log = log;
  }

  /** Resolves when the transfer has ended. @throws Refusal */
  start(transfer: Transfer): Promise<void> {
    const active = this.list().filter(({ state }) => isActive(state));
    if (active.length >= RUNNING_COUNT_MAX) {
      throw new Refusal('limit-reached', `this node already runs ${RUNNING_COUNT_MAX} transfers: wait or cancel one`);
    }
    checkNoRival(transfer.status, active);
    const oldest = [...this.all.keys()].find(({ status }) => !isActive(status.state));
    if (oldest !== undefined && this.all.size >= KEPT_COUNT_MAX) this.all.delete(oldest);
    const ended = transfer.run().then(() => {
      if (!transfer.status.isDryRun) this.log.info('a transfer of messages ended', { ...transfer.status });
    });
    this.all.set(transfer, ended);
    return ended;
  }

  list(): TransferStatus[] {
    return [...this.all.keys()].map(({ status }) => ({ ...status }));
  }

  cancel(id: string): void {
    for (const transfer of this.all.keys()) if (transfer.status.id === id) transfer.cancel();
  }

  async cancelAll(): Promise<void> {
    for (const transfer of this.all.keys()) transfer.cancel();
    await Promise.all(this.all.values());
  }
}

/** Refuses a second move from one queue, because both would publish the same messages. @throws Refusal */
export function checkNoRival(status: TransferStatus, others: readonly TransferStatus[]): void {
  const { vhost, queue } = status;
  const isMoving = (one: TransferStatus): boolean =>
    one.action === 'move' && !one.isDryRun && isActive(one.state) && one.vhost === vhost && one.queue === queue;
  const rival = isMoving(status) ? others.find(isMoving) : undefined;
  if (rival === undefined) return;
  throw new Refusal('resource-locked', `transfer ${rival.id} is already moving messages from queue '${queue}'`);
}
