// Scenario M on NATS JetStream: a stream with three replicas that deletes acknowledged messages. The publisher uses
// the leader's server, and the consumer another one. The servers keep their default of confirming without a sync.
import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { findFreePort, waitUntilListening } from '../support/serving.mjs';
import { callJetStream, publication, subscribe } from './nats-client.mjs';
import { sampleLoad } from './sample.mjs';
import { traffic } from './scenarios.mjs';

const names = ['a', 'b', 'c'];

/** Returns why NATS can't be started, or null. */
export function missingNats() {
  return spawnSync('nats-server', ['--version']).status === 0 ? null : 'nats-server is not in PATH';
}

/** Returns the figures of one run on new servers. */
export async function measureNats(workshop, seconds) {
  const folder = workshop.makeFolder('nats');
  const ports = await Promise.all([...names, ...names].map(findFreePort));
  const routePorts = ports.splice(names.length);
  const servers = names.map((name, index) => {
    const file = join(folder, `${name}.conf`);
    const routes = routePorts.map((port) => `nats://127.0.0.1:${port}`);
    const settings = {
      server_name: name,
      listen: `127.0.0.1:${ports[index]}`,
      jetstream: { store_dir: join(folder, name) },
      cluster: { name: 'bench', listen: `127.0.0.1:${routePorts[index]}`, routes },
    };
    writeFileSync(file, JSON.stringify(settings, null, 2));
    return workshop.start('nats-server', ['-c', file], { stdio: 'ignore' });
  });
  try {
    for (const port of ports) await waitUntilListening(port);
    const stream = { name: 'q', subjects: ['q'], num_replicas: names.length, retention: 'interest' };
    const { cluster } = await callJetStream(ports[0], 'STREAM.CREATE.q', stream);
    const leader = names.indexOf(cluster.leader);
    const countDelivered = await keepConsuming(ports[(leader + 1) % names.length]);
    await keepPublishing(ports[leader]);
    const pids = servers.map(({ pid }) => pid);
    return await sampleLoad(pids, seconds, countDelivered);
  } finally {
    for (const server of servers) await workshop.stop(server, 'SIGKILL');
    workshop.removeFolder(folder);
  }
}

/** Returns a function that counts the deliveries so far. */
async function keepConsuming(port) {
  let count = 0;
  const socket = await subscribe(port, 'out', (replyTo) => {
    if (++count % traffic.ackEvery === 0) socket.write(`PUB ${replyTo} 0\r\n\r\n`);
  });
  await callJetStream(port, 'CONSUMER.DURABLE.CREATE.q.c', {
    stream_name: 'q',
    config: { durable_name: 'c', deliver_subject: 'out', ack_policy: 'all', max_ack_pending: traffic.prefetch },
  });
  return () => count;
}

async function keepPublishing(port) {
  const message = publication({ subject: 'q', replyTo: 'confirm', body: 'x'.repeat(traffic.bodyBytes) });
  const socket = await subscribe(port, 'confirm', () => socket.write(message));
  for (let count = 0; count < traffic.unconfirmedMax; count++) socket.write(message);
}
