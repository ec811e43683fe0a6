/**
 * An installation that was built for RabbitMQ, from end to end: a classic configuration file, transient exchanges, four
 * devices with paho-mqtt, a server with pika, and an operator in the web UI. Only the ports differ from the original.
 */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { RawMqttClient } from '../plugins/mqtt/support/client.ts';
import { WarrenProcess } from '../support/broker/warren-process.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';
import { eventually } from '../support/wait-for.ts';
import { startBrowser } from '../ui/support/ui.ts';
import { type Program, python } from './program.ts';

const CONFIGURATION = `[
  {rabbit, [{tcp_listeners, [0]}]},
  {rabbitmq_mqtt, [
    {default_user, <<"guest">>}, {default_pass, <<"guest">>}, {allow_anonymous, true}, {vhost, <<"/">>},
    {exchange, <<"webos.topic">>}, {subscription_ttl, 1800000}, {prefetch, 10},
    {ssl_listeners, []}, {tcp_listeners, [0]},
    {tcp_listen_options, [binary, {packet, raw}, {reuseaddr, true}, {backlog, 128}, {nodelay, true}]}]}].`;
const DEVICES = ['fridge', 'phone', 'tv', 'watch'];
const LEVELS = ['error', 'info', 'warning'];

test('devices, a server and an operator work together, also after a restart', async (context) => {
  const folder = temporaryFolder('installation');
  let warren = await start(context, folder);
  await context.test('reports reach the server, and an alert reaches every device', (t) => exchangeMessages(t, warren));
  await context.test('Get messages shows a waiting report', async (t) => {
    const { page, open } = await startBrowser(t, `http://127.0.0.1:${warren.ready.ports.management}/`);
    await open('#/queues/%2F/errors/messages');
    await page.getByRole('button', { name: 'Get messages' }).click();
    assert.match(await page.getByRole('article').innerText(), /error of (\w+).*webos\.\1\.error/s);
  });

  assert.equal(await warren.stop(), 0);
  warren = await start(context, folder);
  await context.test('without the transient exchange, clients are refused and one log line names it', async () => {
    assert.equal((await logIn(warren, 4)).returnCode, 3);
    assert.match((await logIn(warren, 5)).properties?.reasonString ?? '', /webos\.topic/);
    await eventually(1, () => warren.output.split('\n').filter((line) => line.includes('webos.topic')).length);
    assert.match(warren.output, /declare/i);
  });
  await context.test('devices work again when the server has declared it', (t) => exchangeMessages(t, warren));
});

async function start(context: TestContext, folder: string): Promise<WarrenProcess> {
  const environment = {
    RABBITMQ_CONFIG_FILE: join(folder, 'rabbitmq.config'),
    RABBITMQ_ENABLED_PLUGINS_FILE: join(folder, 'enabled_plugins'),
  };
  writeFileSync(environment.RABBITMQ_CONFIG_FILE, CONFIGURATION);
  writeFileSync(environment.RABBITMQ_ENABLED_PLUGINS_FILE, '[rabbitmq_management,rabbitmq_mqtt].');
  const warren = await WarrenProcess.start({ dataDir: join(folder, 'data'), environment });
  context.after(() => warren.kill());
  return warren;
}

async function exchangeMessages(context: TestContext, { ready: { ports } }: WarrenProcess): Promise<void> {
  const run = (...words: readonly (string | number)[]): Program => python(context, 'webos.py', words.map(String));
  const server = run('server', ports.amqp);
  assert.deepEqual(await server.nextLines(1), ['ready']);
  const devices = DEVICES.map((name) => run('device', ports.mqtt, name));
  const reports = DEVICES.flatMap((name) => LEVELS.map((level) => `webos.${name}.${level} ${level} of ${name}`));
  assert.deepEqual((await server.nextLines(reports.length)).sort(), reports);
  await run('alert', ports.amqp, 'storm', ...DEVICES).finish();
  for (const device of devices) assert.deepEqual(await device.nextLines(1), ['webos/alert storm']);
}

async function logIn(warren: WarrenProcess, protocolVersion: 4 | 5) {
  const client = await RawMqttClient.open(warren.ready.ports.mqtt, protocolVersion);
  const connack = await client.login({ protocolVersion });
  await client.closed();
  return connack;
}
