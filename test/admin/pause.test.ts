/** pause_queue, resume_queue and the limits of deliveries on a real node, with warrenctl, HTTP and an AMQP client. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { controlOf } from '../cli/support/real-node.ts';
import {
  addUser,
  drainTexts,
  fill,
  numbers,
  peekAll,
  startWithChannel,
} from '../plugins/management/messages/support.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';
import { eventually } from '../support/wait-for.ts';

const QUEUE = '/api/queues/%2F/q';

test('a pause needs the configure permission, is announced, and survives a restart', async (context) => {
  const options = {
    dataDir: temporaryFolder('pause'),
    admin: true,
    plugins: ['rabbitmq_management', 'rabbitmq_event_exchange'],
  };
  const { node, api, channel } = await startWithChannel(context, options);
  const control = controlOf(node.ports.admin, join(options.dataDir, '.erlang.cookie'));
  const events: string[] = [];
  await channel.assertQueue('q', { maxLength: 9 });
  await channel.assertQueue('events');
  await channel.bindQueue('events', 'amq.rabbitmq.event', 'queue.*');
  await channel.consume('events', (event) =>
    events.push(`${event?.fields.routingKey} ${event?.properties.headers?.['name']}`),
  );

  const stranger = await addUser(api, 'stranger', '.*', '.*', 'administrator');
  assert.equal((await stranger.request('PUT', `${QUEUE}/pause`)).status, 401);
  assert.equal((await stranger.request('POST', '/api/operations/pause_queue/%2F', { queue: 'q' })).status, 401);
  assert.equal((await api.request('PUT', '/api/queues/%2F/none/pause')).status, 404);
  for (const action of ['pause', 'pause', 'resume'])
    assert.equal((await api.request('PUT', `${QUEUE}/${action}`)).status, 204);
  assert.match((await control('pause_queue q')).out, /^Pausing queue 'q'.*\nWarning: .* max-length 9\n$/);
  await eventually(['queue.paused q', 'queue.resumed q', 'queue.paused q'], () =>
    events.filter((event) => event.endsWith(' q')),
  );
  await fill(channel, 'q', numbers(3));
  await api.ok('POST', '/api/definitions', await api.ok('GET', '/api/definitions'));
  await node.stop();

  const next = await startWithChannel(context, options);
  assert.deepEqual([(await next.api.ok('GET', QUEUE)).state, await next.channel.get('q')], ['paused', false]);
  assert.equal((await peekAll(next.api, 'q')).length, 3);
  await next.api.ok('PUT', `${QUEUE}/resume`);
  assert.deepEqual(await drainTexts(next.channel, 'q'), numbers(3));
});

test('an import accepts the invalid arguments of an earlier release, and a policy sets a rate', async (context) => {
  const { api, channel, admin } = await startWithChannel(context);
  const values = { 'x-delayed-retry-min': 'soon' };
  await api.ok('POST', '/api/definitions', { queues: [{ vhost: '/', name: 'q', durable: true, arguments: values }] });
  await channel.assertQueue('q', { arguments: values });
  assert.match(admin.node.status().warnings.join(), /x-delayed-retry-min has no effect: expected whole milliseconds/);

  await api.ok('PUT', '/api/operator-policies/%2F/slow', { pattern: '^q$', definition: { 'delivery-rate': 100 } });
  await fill(channel, 'q', numbers(11));
  const startMs = performance.now();
  assert.deepEqual(await drainTexts(channel, 'q'), numbers(11));
  assert.ok(performance.now() - startMs >= 100);
});
