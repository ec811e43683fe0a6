/** What real clients of a node see while its login server is down, hangs and returns. The user is `anna`. */
import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { connect } from 'amqplib';
import { startApiNode } from '../../plugins/management/support/api.ts';
import { RawMqttClient } from '../../plugins/mqtt/support/client.ts';
import { eventually } from '../../support/wait-for.ts';

const TTL_MS = 1000;
export const ANNA = { username: 'anna', password: 'secret' };

export interface Outage {
  /** Those of the backend, whose answers have the tag `management`. */
  readonly settings: Readonly<Record<string, string>>;
  /** The name in the warning and the metric. */
  readonly server: string;
  begin(): unknown;
  end(): unknown;
  /** Makes the server refuse the user. */
  revoke(): unknown;
}

export async function expectClientsToSurvive(t: TestContext, outage: Outage): Promise<void> {
  const config = {
    ...outage.settings,
    'auth_backends.1': 'internal',
    'auth_backends.2': outage.settings['auth_backends.1']!,
    'auth_cache.cache_ttl': TTL_MS,
    'prometheus.tcp.port': 0,
  };
  const { node, api } = await startApiNode(t, { mqtt: true, config });
  const connectAmqp = async () =>
    (await connect({ hostname: '127.0.0.1', port: node.ports.amqp!, ...ANNA }, { noDelay: true })).on(
      'error',
      () => {},
    );
  const mqttLogin = { username: ANNA.username, password: Buffer.from(ANNA.password) };
  const reported = async () => {
    const metrics = await (await fetch(`http://127.0.0.1:${node.ports.prometheus}/metrics`)).text();
    const warnings = JSON.stringify(await api.ok('GET', '/api/warnings'));
    const up = metrics.split('\n').find((line) => line.startsWith(`warren_login_server_up{server="${outage.server}"}`));
    return { up: up?.at(-1), isWarned: warnings.includes(`the login server ${outage.server} does not answer`) };
  };

  const model = await connectAmqp();
  const [busy, idle, late] = [
    await model.createConfirmChannel(),
    await model.createConfirmChannel(),
    await model.createChannel(),
  ];
  const closed = new Promise((resolve) => busy.on('error', resolve));
  const device = await RawMqttClient.connect(node.ports.mqtt!, mqttLogin);
  t.after(() => device.destroy());
  const publish = (channel: typeof busy, key: string): Promise<void> => {
    channel.publish('amq.topic', key, Buffer.from('1'));
    return channel.waitForConfirms();
  };
  const publishBoth = async (): Promise<void> => {
    await publish(busy, 'busy');
    await device.publish('busy', '1', { qos: 1 });
  };
  await publish(idle, 'idle');
  await publishBoth();

  await outage.begin();
  const untilMs = performance.now() + 1.5 * TTL_MS;
  const declared = late.assertQueue('new');
  await eventually(true, () => publishBoth().then(() => performance.now() > untilMs));
  await api.ok('PUT', '/api/vhosts/added');
  await publishBoth();
  await publish(idle, 'idle');
  assert.equal((await api.request('GET', '/api/queues/%2F/new')).status, 404);
  const newDevice = await RawMqttClient.open(node.ports.mqtt!);
  const [, , whoami] = await Promise.all([
    assert.rejects(connectAmqp(), /Expected ConnectionOpenOk/),
    assert.rejects(newDevice.login(mqttLogin), /closed/),
    api.as(ANNA.username, ANNA.password).request('GET', '/api/whoami'),
  ]);
  assert.equal(whoami.status, 503);
  await eventually({ up: '0', isWarned: true }, reported);

  await outage.end();
  await (await connectAmqp()).close();
  assert.equal((await declared).queue, 'new');
  await eventually({ up: '1', isWarned: false }, () => publishBoth().then(reported));

  await outage.revoke();
  await eventually(false, () =>
    publish(busy, 'busy').then(
      () => true,
      () => false,
    ),
  );
  assert.match(String(await closed), /403/);
  await assert.rejects(connectAmqp(), /403/);
}
