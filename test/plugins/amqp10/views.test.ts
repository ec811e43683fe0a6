/** The sessions and links of a client in the HTTP API, the metrics and `explain`. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { eventually } from '../../support/wait-for.ts';
import { scrape } from '../prometheus/support/scrape.ts';
import { data, list, Peer, startWireNode } from './wire/peer.ts';

const { api, node, port, channel, queueOf } = await startWireNode(
  { after },
  { 'prometheus.tcp.port': 0, 'prometheus.tcp.ip': '127.0.0.1' },
);

/** Returns the encoded name of the connection that the search finds. */
async function nameOf(text: string): Promise<string> {
  const { items } = await api.ok('GET', `/api/connections?page=1&name=${text}`);
  return encodeURIComponent(items[0].name);
}

async function findingsOf(path: string): Promise<string[]> {
  const { findings } = await api.ok('GET', `/api/explain/${path}`);
  return findings.map(({ code }: { code: string }) => code);
}

test("a session has RabbitMQ's keys, and the metrics count its links until it ends", async () => {
  await channel.assertQueue('q');
  const peer = await Peer.begin(port, { containerId: 'billing' });
  await peer.sender('q');
  await peer.receiver('q');
  peer.transfer(0, data('a'));
  await peer.outcomes(1);
  peer.credit(0, 5);
  await peer.letters(1);

  const path = `/api/connections/${await nameOf('billing')}`;
  assert.deepEqual(await api.ok('GET', `${path}?columns=protocol,container_id,sessions`), {
    protocol: 'AMQP 1-0',
    container_id: 'billing',
  });
  const [{ incoming_links, outgoing_links, ...session }] = await api.ok('GET', `${path}/sessions`);
  assert.deepEqual(session, {
    channel_number: 0,
    handle_max: 255,
    next_incoming_id: 0xffff_ffff,
    incoming_window: 3999,
    next_outgoing_id: 1,
    remote_incoming_window: 999_999,
    remote_outgoing_window: 1000,
    outgoing_unsettled_deliveries: 1,
    window_closed_since: null,
    omitted_links: 0,
  });
  assert.deepEqual(incoming_links, [
    {
      handle: 0,
      link_name: 's',
      target_address: '/queues/q',
      snd_settle_mode: 'mixed',
      max_message_size: 128 * 1024 * 1024,
      delivery_count: 1,
      credit: 999,
      unconfirmed_messages: 0,
    },
  ]);
  assert.deepEqual(outgoing_links, [
    {
      handle: 1,
      link_name: 'r',
      source_address: '/queues/q',
      queue_name: 'q',
      send_settled: false,
      max_message_size: 'unlimited',
      delivery_count: 1,
      credit: 4,
      no_credit_since: null,
    },
  ]);
  assert.deepEqual(await api.ok('GET', `${path}/consumers?columns=credit,no_credit_ms`), [{ credit: 4 }]);

  await peer.sender(null, { name: 'relay', handle: 2 });
  const metrics = await scrape(node);
  metrics.assertSums('warren_amqp10_', {}, { sessions: 1, links: 3 });
  metrics.assertSums('warren_amqp10_', { direction: 'outgoing' }, { links: 1 });
  metrics.assertSums('rabbitmq_global_', { protocol: 'amqp10' }, { consumers: 1, messages_confirmed_total: 1 });
  peer.send(list('end'));
  await peer.next('end');
  (await scrape(node)).assertSums('warren_amqp10_', {}, { sessions: 0, links: 0 });
  assert.deepEqual(await api.ok('GET', `${path}/sessions`), []);
  peer.socket.destroy();
});

test("sessions need a connection of AMQP 1.0, and those of another user need the tag 'monitoring'", async () => {
  const peer = await Peer.begin(port, { containerId: 'private' });
  for (const tags of ['management', 'monitoring']) await api.ok('PUT', `/api/users/${tags}`, { password: 'p', tags });
  for (const [user, name, status] of [
    ['management', await nameOf('private'), 401],
    ['monitoring', await nameOf('private'), 200],
    ['monitoring', await nameOf('guest'), 400],
    ['monitoring', 'missing', 404],
  ] as const) {
    assert.equal((await api.as(user, 'p').request('GET', `/api/connections/${name}/sessions`)).status, status);
  }
  peer.socket.destroy();
});

test('explain names a receiver without credit, and then its closed window', async () => {
  const queue = await queueOf(['a']);
  const peer = await (await Peer.begin(port, { containerId: 'mailer' })).receiver(queue);
  const connection = `connection/${await nameOf('mailer')}`;
  const { findings } = await api.ok('GET', `/api/explain/queue/%2F/${queue}`);
  assert.match(findings[0].sentence, /^The receiver of connection 'mailer' .* has given no credit for \d/);
  assert.doesNotMatch(JSON.stringify(findings), /can take messages/);
  assert.deepEqual(await findingsOf(connection), ['no-credit', 'summary']);

  peer.window = 0;
  peer.credit(0, 5);
  await eventually(['window-closed', 'summary'], () => findingsOf(connection));
  peer.socket.destroy();
});

test('the time without credit begins when the credit is used, withdrawn or drained', async () => {
  const queue = await queueOf();
  const peer = await (await Peer.begin(port)).receiver(queue);
  const waitedMs = async () => (await api.ok('GET', `/api/queues/%2F/${queue}`)).consumer_details[0].no_credit_ms;
  for (const [deliveryCount, end] of [
    [0, () => channel.sendToQueue(queue, Buffer.from('a'))],
    [1, () => peer.credit(1, 0)],
    [1, () => peer.credit(1, 1, { drain: true })],
  ] as const) {
    await eventually(true, async () => (await waitedMs()) > 5);
    peer.credit(deliveryCount, 1);
    await eventually(undefined, waitedMs);
    const startMs = performance.now();
    end();
    await eventually(true, async () => (await waitedMs()) >= 0);
    assert.ok((await waitedMs()) <= performance.now() - startMs + 1);
  }
  peer.socket.destroy();
});
