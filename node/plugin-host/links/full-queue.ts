/**
 * A queue of another broker that has refused a message. With `reject-publish-dlx`, each retry would be a dead letter, and
 * AMQP does not tell the limit. So the flow sends a message only while the queue is shorter than it was at the refusal.
 */
import type * as api from '../../plugin-api/index.ts';
import type { TaskRun } from '../tasks/task-run.ts';

const COUNT_EVERY_MS = 200;
/** The flow tries again after this time, because the limit may have been raised. */
const PATIENCE_MS = 600_000;

export class FullQueue {
  /** True when the queue is far from its limit, or the limit is unknown. Setting it ends the counts. */
  isOver = false;
  private readonly run: TaskRun;
  private readonly broker: Pick<api.Broker, 'call'>;
  private readonly queue: string;
  private readonly onChange: () => void;
  private state: 'unknown' | 'counting' | 'full' | 'open' = 'unknown';
  private fullCount: number | null = null;

  constructor(run: TaskRun, broker: Pick<api.Broker, 'call'>, queue: string, onChange: () => void) {
    this.run = run;
    this.broker = broker;
    this.queue = queue;
    this.onChange = onChange;
  }

  /** @param isSending true while a message is unconfirmed, which a count may not include */
  poll(isSending: boolean): 'open' | 'checking' | 'blocked' {
    if (this.state === 'unknown' && !isSending) this.run.guard(() => this.waitForRoom());
    if (this.state === 'open') return 'open';
    return this.state === 'full' ? 'blocked' : 'checking';
  }

  onSent(): void {
    this.state = 'unknown';
  }

  private async waitForRoom(): Promise<void> {
    this.state = 'counting';
    for (let waitedMs = 0; ; waitedMs += COUNT_EVERY_MS) {
      const count = await this.broker.call('queue.declare', { queue: this.queue, passive: true }).then(
        ({ messageCount }) => messageCount,
        () => 0, // the next publish reports the fault
      );
      this.fullCount ??= count;
      this.isOver ||= 2 * count <= this.fullCount || count > this.fullCount || waitedMs >= PATIENCE_MS;
      if (this.isOver || count < this.fullCount) break;
      this.state = 'full';
      await new Promise<void>((resolve) => this.run.after(COUNT_EVERY_MS, resolve));
    }
    this.state = 'open';
    this.onChange();
  }
}
