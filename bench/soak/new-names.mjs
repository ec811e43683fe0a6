// Clients that never use a name twice, so that whatever the broker keeps for each name adds up.
import { consume, Publisher } from './client.mjs';
import { bodyOf, Track } from './track.mjs';

const connectionCount = 40;
/** Messages that one connection publishes before the next has its turn. */
const burst = 20;
const callsMax = 50;

/** Long-lived connections to one node publish to routing keys such as `order.123.created`. */
export async function newKeys(world, perSecond) {
  const channel = await (await world.connect(0)).createChannel();
  const track = world.track(new Track('single.orders', world.findings, { order: 'none' }));
  await channel.assertQueue(track.name, { durable: false });
  await channel.bindQueue(track.name, 'amq.topic', 'order.*.created');
  await consume(world, channel, track.name, track, { noAck: true });
  const channels = [];
  while (channels.length < connectionCount) channels.push(await (await world.connect(0)).createConfirmChannel());
  const publisher = new Publisher(world, channels[0], true);
  world.pace(
    perSecond,
    () => {
      publisher.channel = channels[Math.floor(publisher.number / burst) % connectionCount];
      publisher.publish('amq.topic', `order.${publisher.number}.created`, 200, [track]);
    },
    () => publisher.isHeld([track]),
  );
}

/** Remote procedure calls. Each has its own channel and reply queue, and one server answers all of them. */
export async function calls(world, perSecond) {
  const serving = await (await world.connect()).createChannel();
  const requests = world.track(new Track('soak.requests', world.findings, { order: 'none' }));
  const replies = world.track(new Track('replies', world.findings, { order: 'none' }));
  await serving.assertQueue(requests.name, { durable: true });
  const answer = (number, queue) => {
    if (replies.isOpen(number))
      serving.publish('', queue, bodyOf(number, 100), { messageId: `${number}`, mandatory: true });
  };
  // A node that is half a second behind the others may not know the reply queue yet.
  serving.on('return', ({ fields, properties }) =>
    setTimeout(answer, 100, Number(properties.messageId), fields.routingKey),
  );
  await consume(world, serving, requests.name, requests, {
    judge: (number, { properties }, isRepeated) => {
      if (!isRepeated) answer(number, properties.replyTo);
      return 'ack';
    },
  });
  const connections = [await world.connect(), await world.connect(), await world.connect()];
  let count = 0;
  const call = async (number) => {
    replies.publish(number, 100);
    const channel = await connections[number % connections.length].createConfirmChannel();
    const { queue } = await channel.assertQueue('', { exclusive: true });
    const publisher = Object.assign(new Publisher(world, channel, true), { number: number - 1 });
    publisher.publish('', requests.name, 100, [requests], { replyTo: queue, persistent: true });
    const reply = await new Promise((resolve, reject) =>
      channel.consume(queue, resolve, { noAck: true }).catch(reject),
    );
    world.delivered++;
    await channel.waitForConfirms();
    await channel.deleteQueue(queue);
    await channel.close();
    replies.settle(replies.deliver(reply));
  };
  world.pace(
    perSecond,
    () => call(++count).catch(world.fail),
    () => replies.openCount >= callsMax,
  );
}
