// The MQTT brokers that bench/mqtt.mjs compares. `node` and `cluster` start one with a Workshop, and return its MQTT
// ports, its pids, its title and `discard()`. `missing` returns why it can't be started, or null.
import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { userInfo } from 'node:os';
import { join } from 'node:path';
import { RabbitNode, WarrenNode } from '../support/broker-node.mjs';
import { clusterKinds } from '../support/clusters.mjs';
import { findFreePort, waitUntilListening } from '../support/serving.mjs';

const nodeCount = 3;
const plugins = ['rabbitmq_mqtt'];
const listenerOn = (port) => `mqtt.listeners.tcp.default=127.0.0.1:${port}`;

export const mqttBrokers = {
  warren: {
    missing: WarrenNode.missing,
    qosMax: 2,
    node: (workshop, settings) => startNode(new WarrenNode(workshop), settings),
    cluster: startWarrenCluster,
  },
  rabbitmq: {
    missing: RabbitNode.missing,
    qosMax: 1,
    // With one subscriber, RabbitMQ 3.13 needs a different backlog. With the default of mqttbench, it reaches less than
    // half of its best rate.
    options: ({ subscribers }) => (subscribers === 1 ? ['--backlog', 1000] : []),
    node: (workshop, settings) => startNode(Object.assign(new RabbitNode(workshop), { plugins }), settings),
    cluster: startRabbitCluster,
  },
  mosquitto: {
    missing: () => (mosquittoVersion() === null ? 'mosquitto is not installed' : null),
    qosMax: 2,
    node: startMosquitto,
  },
};

async function startNode(node, settings) {
  node.settings = settings;
  const port = await node.startWithPort((free) => [listenerOn(free)]);
  return { ports: [port], pids: [node.pid], title: node.title, discard: () => node.discard() };
}

async function startWarrenCluster(workshop, settings) {
  const cluster = new clusterKinds.warren(workshop, nodeCount);
  cluster.settings = settings;
  await cluster.start();
  const ports = cluster.nodes.map((node) => node.ports.mqtt);
  return { ports, pids: cluster.pids, title: cluster.title, discard: () => cluster.discard() };
}

async function startRabbitCluster(workshop, settings) {
  const cluster = new clusterKinds.rabbitmq(workshop, nodeCount);
  const ports = await Promise.all(Array.from({ length: nodeCount }, findFreePort));
  cluster.plugins = plugins;
  cluster.settingsByNode = ports.map((port) => [listenerOn(port), ...settings]);
  await cluster.start();
  for (const port of ports) await waitUntilListening(port);
  return { ports, pids: cluster.pids, title: cluster.title, discard: () => cluster.discard() };
}

async function startMosquitto(workshop) {
  const folder = workshop.makeFolder('mosquitto');
  const file = join(folder, 'mosquitto.conf');
  const port = await findFreePort();
  const settings = [
    `listener ${port} 127.0.0.1`,
    `user ${userInfo().username}`,
    'allow_anonymous true',
    'log_dest none',
    'persistence true',
    `persistence_location ${folder}/`,
    // With the default limits, mosquitto drops messages under this load.
    'max_queued_messages 0',
    'max_inflight_messages 0',
  ];
  writeFileSync(file, `${settings.join('\n')}\n`);
  const child = workshop.start('mosquitto', ['-c', file], { stdio: ['ignore', 'ignore', 'inherit'] });
  await waitUntilListening(port);
  const discard = () => workshop.stop(child, 'SIGKILL');
  return { ports: [port], pids: [child.pid], title: `mosquitto ${mosquittoVersion()}`, discard };
}

function mosquittoVersion() {
  return spawnSync('mosquitto', ['-h'], { encoding: 'utf8' }).stdout?.match(/version (\S+)/)?.[1] ?? null;
}
