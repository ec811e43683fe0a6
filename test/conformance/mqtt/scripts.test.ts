/** Runs the same scripts against Warren and aedes. The independent broker shows that the scripts themselves are right. */
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { after, describe, type TestContext, test } from 'node:test';
import { Aedes } from 'aedes';
import { RawMqttClient } from '../../plugins/mqtt/support/client.ts';
import { startMqttNode } from '../../plugins/mqtt/support/node.ts';
import { SCRIPTS, type Stage } from './scripts.ts';

const { port: strictPort } = await startMqttNode({ after }, { config: { 'mqtt.strict_packets': true } });
const ports = { aedes: await startAedes(), Warren: strictPort };

for (const [broker, port] of Object.entries(ports)) {
  for (const version of [3, 4] as const) {
    describe(`MQTT ${version === 3 ? '3.1' : '3.1.1'} on ${broker}`, { concurrency: 4 }, () => {
      for (const [index, [title, script]] of SCRIPTS.entries()) {
        test(`[161] ${title}`, (context) => script(stageOf(context, port, version, `v${version}s${index}`)));
      }
    });
  }
}

function stageOf(context: TestContext, port: number, version: Stage['version'], name: string): Stage {
  let count = 0;
  const own = (client: RawMqttClient): RawMqttClient => {
    context.after(() => client.destroy());
    return client;
  };
  return {
    name,
    version,
    open: () => RawMqttClient.open(port, version).then(own),
    connect: (fields) =>
      RawMqttClient.connect(port, { protocolVersion: version, clientId: `${name}c${count++}`, ...fields }).then(own),
  };
}

async function startAedes(): Promise<number> {
  const aedes = await Aedes.createBroker();
  const server = createServer({ noDelay: true }, (socket) => aedes.handle(socket)).listen(0, '127.0.0.1');
  after(() => aedes.close(() => server.close()));
  await once(server, 'listening');
  return (server.address() as AddressInfo).port;
}
