/** Starts a cluster of RabbitMQ nodes on loopback, each with its own ports for AMQP, MQTT and the management API. */
import { randomUUID } from 'node:crypto';
import { appendFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { freePort } from './ports.ts';
import { RabbitNode } from './rabbit.ts';

export interface RabbitMember {
  readonly node: RabbitNode;
  readonly ports: Readonly<Record<'amqp' | 'mqtt' | 'management', number>>;
}

/**
 * Resolves when all nodes are members. They end with the test.
 * @param settings as in rabbitmq.conf
 */
export async function startRabbitCluster(
  context: { after(cleanUp: () => unknown): void },
  size = 3,
  settings: Readonly<Record<string, string>> = {},
): Promise<readonly RabbitMember[]> {
  const cookie = randomUUID();
  const members: RabbitMember[] = [];
  context.after(() => Promise.all(members.map(({ node }) => node.stop())));
  while (members.length < size) {
    const [management, mqtt] = [await freePort(), await freePort()];
    const listeners = {
      'management.tcp.ip': '127.0.0.1',
      'management.tcp.port': String(management),
      'mqtt.listeners.tcp.1': `127.0.0.1:${mqtt}`,
    };
    const node = await RabbitNode.make({ ...listeners, ...settings }, ['rabbitmq_management', 'rabbitmq_mqtt']);
    writeFileSync(join(node.folder, '.erlang.cookie'), cookie, { mode: 0o600 });
    members.push({ node, ports: { amqp: node.address.port, mqtt, management } });
    const peers = members.map(
      (peer, index) => `cluster_formation.classic_config.nodes.${index + 1} = ${peer.node.name}`,
    );
    const discovery = ['cluster_formation.peer_discovery_backend = classic_config', ...peers];
    appendFileSync(join(node.folder, 'rabbitmq.conf'), `${discovery.join('\n')}\n`);
    await node.launch();
  }
  return members;
}
