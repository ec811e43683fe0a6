/**
 * Makes RabbitMQ deliver requeued messages in Warren's order, in the two cases that docs/getting-started/differences.md
 * lists. Warren gets the unchanged script, so its order, and all later steps, are compared exactly.
 */
import { Player } from './player.ts';
import type { Place, Step } from './script.ts';

/** Higher than the priority of every consumer in a script. */
const COLLECTOR_PRIORITY = 1000;

export class WarrensOrderPlayer extends Player {
  protected override async take(step: Step): Promise<void> {
    if (step.kind === 'method' && step.name === 'tx.commit') await this.commitRequeuesFirst(step.at);
    if (requeuesSeveral(step)) await this.requeueTogether(() => super.take(step));
    else await super.take(step);
  }

  /** Commits the requeues of a transaction, and then its other settles. The script's commit gets the publishes. */
  private async commitRequeuesFirst({ connection, channel }: Place): Promise<void> {
    const session = this.sessions[connection]!;
    const operations = session.state(channel)?.operations ?? [];
    const settles = operations.filter(({ step }) => step.kind === 'settle');
    // A nack of several messages must not overtake a settle, because it would include that message.
    const first = settles.some(({ step }) => requeuesSeveral(step))
      ? settles
      : settles.filter(({ step }) => requeues(step));
    if (first.length === 0 || first.length === operations.length) return;
    const askUnheard = async (name: string): Promise<void> => {
      const answer = await session.ask(channel, name, {});
      if (answer?.name === `${name}-ok`) session.peekHeard().get(channel)!.replies.pop();
    };
    await askUnheard('tx.rollback');
    for (const { send } of first) send();
    await this.requeueTogether(() => askUnheard('tx.commit'));
    for (const settle of settles) if (!first.includes(settle)) settle.send();
    await askUnheard('tx.commit');
    await this.settleDown();
    for (const { step, send } of operations) if (step.kind === 'publish') send();
  }

  /**
   * One more consumer collects the messages that return to a queue, and gives them back at once. A queue with a backlog
   * gets none, because it would mark that backlog as redelivered.
   */
  private async requeueTogether(requeue: () => Promise<void>): Promise<void> {
    const channels: number[] = [];
    for (const queue of this.queues.keys()) {
      if ((await this.inspect(queue))?.number('messageCount') !== 0) continue;
      const channel = channels.length + 1;
      channels.push(channel);
      await this.control.ask(channel, 'basic.consume', { queue, arguments: { 'x-priority': COLLECTOR_PRIORITY } });
    }
    await requeue();
    await this.settleDown();
    for (const channel of channels) await this.control.ask(channel, 'channel.close', { replyCode: 200 });
    await this.settleDown();
  }
}

function requeues(step: Step): boolean {
  return step.kind === 'settle' && step.method !== 'basic.ack' && step.requeue;
}

function requeuesSeveral(step: Step): boolean {
  if (step.kind === 'method') return step.name.startsWith('basic.recover');
  return step.kind === 'settle' && step.method === 'basic.nack' && step.multiple && step.requeue;
}
