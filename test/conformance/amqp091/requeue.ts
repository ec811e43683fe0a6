/**
 * An allowance for RabbitMQ. A queue of RabbitMQ requeues messages from basic.get when it notices that the process of
 * their channel has ended, which can be after close-ok. Warren must have requeued them by then (behaviour 157).
 */
import type { TestBroker } from '../../support/broker/broker.ts';
import type { RawChannel } from '../../support/raw-client/channel.ts';
import { eventually } from '../../support/wait-for.ts';

/** On RabbitMQ, waits until the queue has `count` ready messages. On Warren, sends nothing and returns at once. */
export async function untilRequeuedOnRabbit(
  broker: TestBroker,
  channel: RawChannel,
  queue: string,
  count: number,
): Promise<void> {
  if (broker.kind === 'rabbit') await eventually(count, async () => (await channel.inspect(queue)).messages);
}
