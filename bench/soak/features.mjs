// Loads for parts of the broker that have state of their own: shovels, delayed messages and streams.
import { consume, Publisher, spread } from './client.mjs';
import { shovelled } from './operator.mjs';
import { Track } from './track.mjs';

const persistent = { persistent: true };
/** The retention of the stream keeps twice as many messages. */
const streamLagMax = 500;

/** Messages pass two shovels, which the operator has started. */
export async function shovels(world, perSecond) {
  const publisher = await Publisher.open(world);
  const channel = await (await world.connect()).createChannel();
  const track = world.track(new Track(shovelled.at(-1), world.findings, { isForwarded: true }));
  for (const queue of shovelled) await channel.assertQueue(queue, { durable: true });
  await consume(world, channel, track.name, track);
  world.pace(
    perSecond,
    () => publisher.publish('', shovelled[0], spread(publisher.number, 0, 2000), [track], persistent),
    () => publisher.isHeld([track]),
  );
}

/** The delays reach the first levels of the exchange. Every message has a new routing key. */
export async function delayed(world, perSecond) {
  const publisher = await Publisher.open(world);
  const channel = await (await world.connect()).createChannel();
  const track = world.track(new Track('soak.delayed', world.findings, { order: 'none' }));
  await channel.assertExchange(track.name, 'x-delayed-message', { arguments: { 'x-delayed-type': 'fanout' } });
  await channel.assertQueue(track.name, { durable: true });
  await channel.bindQueue(track.name, track.name, '');
  await consume(world, channel, track.name, track);
  world.pace(
    perSecond,
    () => {
      const headers = { 'x-delay': spread(publisher.number, 100, 9000) };
      publisher.publish(track.name, `reminder.${publisher.number}`, 500, [track], { ...persistent, headers });
    },
    () => publisher.isHeld([track]),
  );
}

/** A stream whose retention deletes a segment every few seconds. */
export async function stream(world, perSecond) {
  const publisher = await Publisher.open(world);
  const channel = await (await world.connect()).createChannel();
  const track = world.track(new Track('soak.stream', world.findings));
  const retention = { 'x-max-length-bytes': 1_200_000, 'x-stream-max-segment-size-bytes': 200_000 };
  await channel.assertQueue(track.name, { durable: true, arguments: { 'x-queue-type': 'stream', ...retention } });
  await channel.prefetch(100);
  await consume(world, channel, track.name, track, { arguments: { 'x-stream-offset': 'first' } });
  world.pace(
    perSecond,
    () => publisher.publish('', track.name, 1000, [track], persistent),
    () => track.openCount >= streamLagMax,
  );
}
