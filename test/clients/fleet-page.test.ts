/** Runs the programs and the shell commands of docs/operating/mqtt-fleet.md, section by section, against a node. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import type { MqttClient } from 'mqtt';
import { RawMqttClient } from '../plugins/mqtt/support/client.ts';
import { startMqttNode } from '../plugins/mqtt/support/node.ts';
import { Shell, shellBlocksOf } from '../support/manual-shell.ts';
import { repositoryRoot } from '../support/repository-root.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';
import { eventually } from '../support/wait-for.ts';

const page = readFileSync(join(repositoryRoot, 'docs/operating/mqtt-fleet.md'), 'utf8');
const source = Array.from(page.matchAll(/^```js\n(.*?)^```/gms), ([, code]) => code).join('\n');
const program = source.replace("'mqtt'", JSON.stringify(import.meta.resolve('mqtt')));
const { startCharger, startBackend, sendCommand } = await import(`data:text/javascript,${encodeURIComponent(program)}`);

test('a charger of the guide reports its presence, gets its commands after an absence, and is revoked', async (t) => {
  const dataDir = temporaryFolder('fleet-node');
  const { node, api, port, mqttUrl } = await startMqttNode(t, { dataDir, admin: true });
  const cookieFile = join(dataDir, '.erlang.cookie');
  const shell = new Shell(join(repositoryRoot, 'bin'), { ports: node.ports, cookieFile });
  const sections = new Map(page.split(/^## /m).map((text) => [text.split('\n', 1)[0], shellBlocksOf(text).flat()]));
  const run = async (heading: string): Promise<void> => {
    for (const command of sections.get(heading)!.splice(0)) {
      const { isSuccess, output, errors } = await shell.run(command);
      const printed = /# prints (.*)$/.exec(command)?.[1] ?? '';
      assert.ok(isSuccess && (output + errors).includes(printed), `${command}\n${output}${errors}`);
    }
  };
  const states: string[] = [];
  const commands: string[] = [];
  const start = (): MqttClient => {
    const charger = startCharger(mqttUrl, 'charger-17', 'secret-17', (command: string) => commands.push(command));
    charger.options.reconnectPeriod = 0;
    t.after(() => charger.end(true));
    return charger;
  };

  await run('Permissions');
  const login = { username: 'fleet:charger-17', password: Buffer.from('secret-17') };
  const impostor = await RawMqttClient.connect(port, { ...login, clientId: 'charger-18' });
  assert.equal(await impostor.subscribe('chargers/charger-18/commands', 1), 0x80);
  await impostor.disconnect();

  const backend = await startBackend(mqttUrl, 'secret-backend', (...change: string[]) => states.push(change.join(' ')));
  t.after(() => backend.end(true));
  const first = start();
  await eventually(['charger-17 online'], () => states);
  const session = async () => (await api.ok('GET', '/api/mqtt/sessions/fleet?client_id=charger-17')).items[0];
  await eventually(1, async () => (await session()).subscriptions);
  first.stream.destroy();
  await eventually('offline', async () => (await session())?.state);

  await run('Commands for offline devices');
  for (const command of ['unlock', 'start']) await sendCommand(backend, 'charger-17', command);
  await run('Finding a device');
  start();
  await eventually(['unlock', 'start'], () => commands);

  await run('Revocation');
  assert.deepEqual(
    states,
    ['online', 'offline', 'online', 'offline'].map((state) => `charger-17 ${state}`),
  );
  assert.equal(await session(), undefined);
  assert.deepEqual([...sections.values()].flat(), [], 'every command of the guide has run');
});
