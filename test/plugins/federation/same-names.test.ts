/** Clusters that have the same default name, as two installations of the Helm chart do, each get all messages. */
import assert from 'node:assert/strict';
import { after, type TestContext, test } from 'node:test';
import { eventually } from '../../support/wait-for.ts';
import { checkRing, NEWS, Site, startBroker } from './support.ts';

const NAME = 'rabbit@warren-0';
const brokers = await Promise.all([1, 2, 3].map(() => startBroker({ after }, NAME)));
const KEYS = ['a', 'b', 'c', 'd'];

async function sites(context: TestContext, vhost: string): Promise<[Site, Site, Site]> {
  return (await Promise.all(brokers.map((broker) => Site.open(context, broker, vhost)))) as [Site, Site, Site];
}

test('the first downstream keeps the waiting messages, and the second gets a queue of its own', async (context) => {
  const [up, first, second] = await sites(context, 'links');
  const usual = `federation: news -> ${NAME}`;
  await up.channel.assertQueue(usual, { arguments: { 'x-queue-type': 'classic' } });
  await up.publish([usual], {}, '');
  for (const site of [first, second]) {
    await site.bind('q', '#');
    await site.follow(up);
  }
  await up.publish(KEYS);
  await first.expect('q', [usual, ...KEYS]);
  await second.expect('q', KEYS);
  const [{ upstream_queue_name: own }] = await second.links();
  assert.match(own, new RegExp(`^${usual} [0-9a-f]{8}$`));

  // The second one keeps its queue when the usual name becomes free.
  await first.clearPolicy();
  await brokers[1]!.anHourLater('links', false, async () => (await up.leftovers()).includes(usual));
  await second.follow(up, { 'prefetch-count': 5 });
  await up.publish(['e']);
  await second.expect('q', ['e']);
  await second.clearPolicy();
  await brokers[2]!.anHourLater('links', [], () => up.leftovers());
});

test('two shovels with the same name each get all messages of an exchange', async (context) => {
  const [up, ...others] = await sites(context, 'shovels');
  for (const site of others) {
    const source = { 'src-uri': up.uri, 'src-exchange': NEWS, 'src-exchange-key': '#' };
    await site.set('shovel', 's', { ...source, 'dest-uri': 'amqp:///shovels', 'dest-queue': 'q' });
    await eventually('running', async () => (await site.api.ok('GET', '/api/shovels'))[0]?.state);
  }
  await up.publish(KEYS);
  for (const site of others) await site.expect('q', KEYS);
});

test('a ring delivers each message once to each cluster', async (context) => checkRing(await sites(context, 'ring')));
