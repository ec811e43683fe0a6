/**
 * A leader with a backlog is cut off or paused, and its successor delivers that backlog. Clients of the former leader's
 * node must then get none of these messages. The usual load cannot show this: its consumers keep up, so a former leader
 * has nothing left to deliver.
 */
import { setTimeout as delay } from 'node:timers/promises';
import type { ConfirmChannel } from 'amqplib';
import { withChannel } from './clients.ts';
import type { ChaosNode } from './cluster.ts';
import { inTime, patiently } from './patiently.ts';
import { between, type Fault, READY_MS, shuffled, untilComplete, type World } from './world.ts';

const BACKLOG = 100;
/** Time in which a former leader would have delivered. */
const WATCH_MS = 1000;
const QUEUES = [
  { name: 'all.backlog', arguments: {} },
  { name: 'quorum.backlog', arguments: { 'x-queue-type': 'quorum' } },
];

async function fill(channel: ConfirmChannel): Promise<void> {
  for (const queue of QUEUES) {
    await channel.deleteQueue(queue.name);
    await channel.assertQueue(queue.name, {
      arguments: { ...queue.arguments, 'x-queue-leader-locator': 'client-local' },
    });
    for (let i = 0; i < BACKLOG; i++) channel.sendToQueue(queue.name, Buffer.from(`${i}`), { persistent: true });
  }
  await channel.waitForConfirms();
}

/** Takes all messages, and resolves when their removal is committed. */
async function empty(channel: ConfirmChannel): Promise<void> {
  for (const { name } of QUEUES) {
    for (let message = await channel.get(name); message !== false; message = await channel.get(name)) {
      channel.ack(message);
    }
    await channel.checkQueue(name);
    channel.sendToQueue(name, Buffer.from('last'), { persistent: true }); // its confirm follows the acks in the log
    await channel.waitForConfirms();
  }
}

/** @param setAbsent begins or ends the absence of a node. @param isAwake whether it answers its clients meanwhile */
async function replace(
  world: World,
  isAwake: boolean,
  setAbsent: (node: ChaosNode, isAbsent: boolean) => unknown,
): Promise<string> {
  const [former, other] = shuffled(world.random, world.nodes) as [ChaosNode, ChaosNode];
  await patiently(READY_MS, () => withChannel(former.url, fill));
  await untilComplete(world, other);
  let count = 0;
  await withChannel(former.url, async (channel) => {
    const note = (message: { content: Buffer } | null): void => {
      if (message !== null && message.content.toString() !== 'last') count++;
    };
    let consumed: Promise<unknown> = Promise.resolve();
    await setAbsent(former, true);
    try {
      await inTime(
        READY_MS,
        'no other node delivers',
        patiently(READY_MS, () => withChannel(other.url, empty)),
      );
      consumed = Promise.allSettled(QUEUES.map(({ name }) => channel.consume(name, note)));
      if (isAwake) await delay(WATCH_MS);
    } finally {
      await setAbsent(former, false);
    }
    await consumed;
    await delay(WATCH_MS);
  });
  for (const { name } of QUEUES)
    await patiently(READY_MS, () => withChannel(other.url, (one) => one.deleteQueue(name)));
  if (count > 0) throw new Error(`${former.name} has delivered ${count} messages that its successor had removed`);
  return former.name;
}

export const replacedFaults: readonly Fault[] = [
  {
    name: 'a leader with a backlog is cut off',
    run: (world) =>
      replace(world, true, ({ number }, isAbsent) => {
        const { wires } = world;
        const pairs = between(world, [number]);
        return Promise.all(pairs.map(([from, to]) => (isAbsent ? wires.cut(from, to) : wires.join(from, to))));
      }),
  },
  {
    name: 'a leader with a backlog is paused',
    run: (world) => replace(world, false, (node, isAbsent) => node.pause(isAbsent)),
  },
];
