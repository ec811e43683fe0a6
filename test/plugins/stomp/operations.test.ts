/** STOMP clients as operators see them. The operator uses another node than the clients. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { clientOf, control, LocalCluster } from '../../clustered/support/local-cluster.ts';
import { RawStompClient } from '../../support/stomp/client.ts';
import { openWebSocket } from '../../support/stomp/websocket.ts';
import { eventually } from '../../support/wait-for.ts';
import { ApiClient } from '../management/support/api.ts';
import { scrape } from '../prometheus/support/scrape.ts';

test('operating a cluster with STOMP clients', async (context) => {
  const [a, b, c] = await new LocalCluster(context).start();
  assert.ok(a !== undefined && b !== undefined && c !== undefined);
  const api = new ApiClient(a.ports.management);
  const { channel } = await clientOf(context, b);
  await control(b, 'plugins', 'enable', 'rabbitmq_event_exchange');
  const events: string[] = [];
  await channel.assertQueue('events', { exclusive: true });
  const ownApi = new ApiClient(b.ports.management);
  await eventually(200, async () => (await ownApi.request('GET', '/api/exchanges/%2F/amq.rabbitmq.event')).status);
  await channel.bindQueue('events', 'amq.rabbitmq.event', 'connection.*');
  await channel.consume('events', (event) => {
    const { protocol, name } = event?.properties.headers ?? {};
    events.push(`${event?.fields.routingKey} ${protocol ?? name}`);
  });

  const worker = await RawStompClient.connect(b.ports.stomp, { 'accept-version': '1.1' });
  const browser = await RawStompClient.connect((await openWebSocket(`ws://127.0.0.1:${b.ports.webStomp}/ws`)).stream);
  await worker.request('SUBSCRIBE', { id: 'jobs', destination: '/topic/jobs' });
  await browser.request('SEND', { destination: '/topic/jobs' }, 'x');
  await worker.next('MESSAGE');
  const listed = async (...columns: readonly string[]) =>
    (await control(a, '-s', 'list_stomp_connections', ...columns)).trim().split('\n').sort();

  await context.test("warrenctl lists the clients with RabbitMQ's columns, and checks listeners", async () => {
    assert.deepEqual(
      await listed('protocol,version', 'auth_login', 'connection_state', 'implicit_connect', 'peer_addr'),
      ['STOMP 1.1\t1.1\tguest\trunning\tfalse\t127.0.0.1', 'Web STOMP 1.2\t1.2\tguest\trunning\tfalse\t127.0.0.1'],
    );
    assert.match((await listed())[0]!, /^session-\S+\t127\.0\.0\.1:\d+ -> /);
    const rows = JSON.parse(await control(a, 'list_stomp_connections', '--verbose', '--formatter', 'json'));
    assert.equal(Object.keys(rows[0]).length, 24);
    await assert.rejects(listed('client_id'), /client_id are not supported/);
    for (const name of ['stomp', 'web-stomp']) await control(a, 'check_protocol_listener', name);
    await assert.rejects(control(a, 'check_protocol_listener', 'stomps'), { code: 69 });
  });

  await context.test('the API lists the connections and their consumers, and checks listeners', async () => {
    const [{ name }] = (await api.ok('GET', '/api/connections')).filter(
      ({ protocol }: { protocol: string }) => protocol === 'STOMP 1.1',
    );
    assert.deepEqual(
      await api.ok('GET', `/api/connections/${encodeURIComponent(name)}/consumers?columns=consumer_tag`),
      [{ consumer_tag: 'T_jobs' }],
    );
    await api.ok('GET', '/api/health/checks/protocol-listener/stomp');
    const { contexts } = await api.ok('GET', `/api/nodes/${a.nodeName}`);
    assert.ok(contexts.every(({ port }: { port: string }) => Number(port) !== a.ports.webStomp));
  });

  await context.test('metrics count publishers and consumers under the protocol stomp', async () => {
    const metrics = await scrape(b);
    for (const name of ['messages_received_total', 'messages_confirmed_total', 'publishers', 'consumers']) {
      const series = metrics.select(`rabbitmq_global_${name}`).find(({ labels }) => labels['protocol'] === 'stomp');
      assert.equal(series?.value, 1, name);
    }
  });

  await context.test('a client is listed and closed while another node is down, and events report it', async () => {
    process.kill(c.pid, 'SIGKILL');
    const third = await RawStompClient.connect(b.ports.stomp, { 'accept-version': '1.0' });
    const [, name] = (await listed('version', 'conn_name'))[0]!.split('\t');
    await api.ok('DELETE', `/api/connections/${encodeURIComponent(name!)}`);
    assert.match(await third.error(), /management/i);
    const created = ['STOMP 1.1', 'Web STOMP 1.2', 'STOMP 1.0'].map((protocol) => `connection.created ${protocol}`);
    await eventually([...created, `connection.closed ${name}`], () => events);
  });

  await context.test(
    'disabling a plugin closes its port and its connections, and enabling opens it again',
    async () => {
      await control(b, 'plugins', 'disable', 'rabbitmq_web_stomp');
      assert.match(await browser.error(), /plugin rabbitmq_web_stomp was disabled/);
      await worker.request('SEND', { destination: '/topic/jobs' });
      await control(b, 'plugins', 'disable', 'rabbitmq_stomp');
      await worker.closed();
      await assert.rejects(control(b, 'check_protocol_listener', 'stomp'), { code: 69 });

      await control(b, 'plugins', 'enable', 'rabbitmq_web_stomp_examples');
      const { listeners } = JSON.parse(await control(b, 'listeners', '--formatter', 'json'));
      const portOf = (wanted: string) =>
        listeners.find(({ protocol }: { protocol: string }) => protocol === wanted).port;
      await RawStompClient.connect(portOf('stomp'));
      await RawStompClient.connect((await openWebSocket(`ws://127.0.0.1:${portOf('http/web-stomp')}/ws`)).stream);
    },
  );
});
