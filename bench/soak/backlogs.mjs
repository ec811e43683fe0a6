// Messages that stay: a backlog whose consumer never catches up, messages that are never consumed, and transient
// messages that are paged out.
import { consume, Publisher } from './client.mjs';
import { bodyOf, Track } from './track.mjs';

const persistent = { persistent: true };
const bodyBytes = 32 * 1024;
/** 30 MiB. */
const behindCount = 960;
/** 10 MiB, which is more than a queue keeps in memory. */
const pagedCount = 320;
const oldBytes = 3000;

/** The consumer stays 30 MiB behind, so every message reaches LevelDB's tables, and LevelDB compacts all the time. */
export async function lagging(world, perSecond) {
  const publisher = await Publisher.open(world);
  const channel = await (await world.connect()).createChannel();
  const track = world.track(new Track('soak.lagging', world.findings));
  await channel.assertQueue(track.name, { durable: true });
  await channel.prefetch(50);
  const held = [];
  const release = () => {
    while (held.length > 0 && (track.openCount - publisher.unconfirmed > behindCount || !world.isPublishing)) {
      const [number, message] = held.shift();
      track.settle(number);
      channel.ack(message);
    }
  };
  await consume(world, channel, track.name, track, {
    judge: (number, message) => {
      held.push([number, message]);
      release();
      return 'later';
    },
  });
  world.stops.push(release);
  world.pace(
    perSecond,
    () => {
      publisher.publish('', track.name, bodyBytes, [track], persistent);
      release();
    },
    () => publisher.unconfirmed > behindCount / 4 || track.openCount > 2 * behindCount,
  );
}

/**
 * Two messages stay for the whole run. One is alone in a queue without consumers. The other is never acknowledged,
 * while later messages pass it.
 * @returns a function that looks for both, after all connections were closed
 */
export async function oldMessages(world, perSecond) {
  const publisher = await Publisher.open(world);
  const channel = await (await world.connect()).createChannel();
  const track = world.track(new Track('soak.old-passed', world.findings));
  const queues = ['soak.old-alone', track.name];
  const body = bodyOf(0, oldBytes);
  for (const queue of queues) {
    await channel.assertQueue(queue, { durable: true });
    await publisher.channel.checkQueue(queue);
    publisher.channel.sendToQueue(queue, body, { ...persistent, messageId: '0' });
  }
  await publisher.channel.waitForConfirms();
  await channel.get(track.name);
  await consume(world, channel, track.name, track, { judge: (number) => (number === 0 ? 'later' : 'ack') });
  world.pace(
    perSecond,
    () => publisher.publish('', track.name, 1000, [track], persistent),
    () => publisher.isHeld([track]),
  );
  return async () => {
    const looking = await (await world.connect()).createChannel();
    for (const queue of queues) {
      const message = await looking.get(queue, { noAck: true });
      if (message === false || !message.content.equals(body))
        world.findings.note('lost', `the old message of ${queue}`);
    }
    await world.close();
  };
}

/**
 * Each round has a new queue without replicas. It gets a transient backlog, and then older messages are returned. These
 * are paged out too, and need a second chain on disk.
 */
export function paged(world, perSecond) {
  let count = 0;
  let round = null;
  const begin = () => {
    round = pageOnce(world, `single.paged-${++count}`).then(() => (round = null), world.fail);
  };
  world.pace(perSecond, begin, () => round !== null);
  world.settles.push(() => round);
}

async function pageOnce(world, name) {
  const connection = await world.connect();
  const publisher = await Publisher.open(world, { connection });
  const track = new Track(name, world.findings, { order: 'none' });
  const holding = await connection.createChannel();
  await holding.assertQueue(name, { exclusive: true });
  const fill = async () => {
    for (let i = 1; i <= pagedCount; i++) {
      publisher.publish('', name, bodyBytes, [track]);
      if (i % 16 === 0) await publisher.channel.waitForConfirms();
    }
  };
  await holding.prefetch(pagedCount);
  await holding.consume(name, () => {});
  await fill();
  await fill();
  await holding.close();
  await consume(world, publisher.channel, name, track);
  await track.finish();
  await connection.close();
}
