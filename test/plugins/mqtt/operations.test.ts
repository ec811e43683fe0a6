/** MQTT clients as operators see them. The operator uses another node than the clients. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { control, LocalCluster } from '../../clustered/support/local-cluster.ts';
import { eventually } from '../../support/wait-for.ts';
import { ApiClient } from '../management/support/api.ts';
import { scrape, scrapeUntil } from '../prometheus/support/scrape.ts';
import { RawMqttClient } from './support/client.ts';
import { webSocketStream } from './support/websocket.ts';

test('operating a cluster with MQTT clients', async (context) => {
  const [a, b, c] = await new LocalCluster(context).start();
  assert.ok(a !== undefined && b !== undefined && c !== undefined);
  const api = new ApiClient(a.ports.management);
  const device = await RawMqttClient.connect(b.ports.mqtt, { clientId: 'device', clean: false });
  const stream = await webSocketStream(`ws://127.0.0.1:${b.ports.webMqtt}/ws`);
  const browser = await RawMqttClient.connect(stream, { clientId: 'browser', protocolVersion: 5 });
  await device.subscribe('a/+', 1);
  await browser.publish('a/b', 'x', { qos: 1 });
  await device.receive();

  await context.test('the API does not list the port for WebSockets as a management port', async () => {
    const { contexts } = await api.ok('GET', `/api/nodes/${a.nodeName}`);
    const ports = contexts.map(({ port }: { port: string }) => Number(port));
    assert.deepEqual([ports.includes(a.ports.management), ports.includes(a.ports.webMqtt)], [true, false]);
  });

  await context.test('warrenctl lists clients by transport, and checks listeners', async () => {
    assert.equal(
      await control(a, '-s', 'list_mqtt_connections', 'client_id,clean_sess', 'connection_state'),
      'device\tfalse\trunning\n',
    );
    const rows = JSON.parse(await control(a, 'list_web_mqtt_connections', '--verbose', '--formatter', 'json'));
    assert.deepEqual([rows.length, rows[0].client_id, Object.keys(rows[0]).length], [1, 'browser', 30]);
    await assert.rejects(control(a, 'list_mqtt_connections', 'colour'), /colour are not supported/);
    await control(a, 'check_protocol_listener', 'web-mqtt');
    await control(a, 'check_port_listener', String(a.ports.mqtt));
    await assert.rejects(control(a, 'check_protocol_listener', 'mqtts'), { code: 69 });
  });

  await context.test(
    'the API finds a connection by its client id, shows its subscriptions, and closes it',
    async () => {
      const { items } = await api.ok('GET', '/api/connections?page=1&name=device');
      const path = `/api/connections/${encodeURIComponent(items[0].name)}`;
      assert.deepEqual(await api.ok('GET', `${path}?columns=protocol,user_provided_name,subscriptions`), {
        protocol: 'MQTT 3-1-1',
        user_provided_name: 'device',
        subscriptions: [{ topic_filter: 'a/+', qos: 1 }],
      });
      await api.ok('DELETE', path);
      await device.closed();
    },
  );

  await context.test('metrics count open and closed connections under their protocol only', async () => {
    await scrapeUntil(b, { rabbitmq_connections: 1 });
    const scrapes = await Promise.all([a, b, c].map((node) => scrape(node)));
    for (const [name, protocol] of Object.entries({
      received: 'mqtt50',
      routed: 'mqtt50',
      confirmed: 'mqtt50',
      delivered: 'mqtt311',
      acknowledged: 'mqtt311',
    })) {
      const series = scrapes
        .flatMap((one) => one.select(`rabbitmq_global_messages_${name}_total`))
        .filter(({ value }) => value > 0);
      assert.deepEqual(
        series.map(({ labels, value }) => [labels['protocol'], value]),
        [[protocol, 1]],
        name,
      );
    }
  });

  await context.test('messages that wait for an offline session are not a problem', async () => {
    await browser.publish('a/b', 'x', { qos: 1 });
    await eventually(true, async () => {
      const { text } = await api.request('GET', '/api/explain/queue/%2F/mqtt-subscription-deviceqos1');
      return text.includes('1 message for an MQTT subscriber that is offline');
    });
    assert.doesNotMatch(JSON.stringify(await api.ok('GET', '/api/explain/cluster')), /no-consumers/);
  });

  await context.test('clients are listed while another node is down', async () => {
    process.kill(c.pid, 'SIGKILL');
    assert.equal(await control(a, '-s', 'list_web_mqtt_connections', 'client_id'), 'browser\n');
  });
});
