/** The queue of a link does not hold a scheduled message. The queue of the other site does, until the same time. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { eventually } from '../../support/wait-for.ts';
import { NEWS, Site, startBroker } from './support.ts';

const broker = await startBroker({ after }, 'here');
const DAY_MS = 86_400_000;

async function shovel(up: Site, down: Site, name: string): Promise<void> {
  const source = { 'src-uri': up.uri, 'src-exchange': NEWS, 'src-exchange-key': '#' };
  await down.set('shovel', name, { ...source, 'dest-uri': down.uri, 'dest-queue': 'q' });
  await eventually('running', async () => (await down.api.ok('GET', `/api/shovels/${down.vhost}`))[0]?.state);
}

const LINKS: Record<string, (up: Site, down: Site) => Promise<void>> = {
  federation: (up, down) => down.follow(up).then(() => up.untilBound(['#'])),
  shovel: (up, down) => shovel(up, down, 's'),
  'shovel-without-durable-queue': (up, down) => shovel(up, down, 's'.repeat(240)),
};

for (const [kind, link] of Object.entries(LINKS)) {
  test(`a ${kind} passes scheduled messages on at once, and the destination keeps their time`, async (context) => {
    const up = await Site.open(context, broker, `${kind}-up`);
    const down = await Site.open(context, broker, `${kind}-down`);
    await down.bind('q', '#');
    await link(up, down);
    const headers = { 'x-opt-delivery-time': { '!': 'long', value: Date.now() + DAY_MS } };
    for (let i = 0; i < 20; i++) await Promise.all([up.publish(['later'], { headers }), up.publish(['now'])]);
    await down.expect('q', new Array(20).fill('now'));
    assert.equal(await down.channel.get('q'), false);
    assert.equal((await down.channel.purgeQueue('q')).messageCount, 20);
  });
}
