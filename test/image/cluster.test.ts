/**
 * Goal: the image does the README's main job, "Survive a killed node". Method: three containers run with the commands,
 * variables and restrictions of the compose file, each in its own network namespace. The clients run outside.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { join } from 'node:path';
import { test } from 'node:test';
import { connect } from 'amqplib';
import { NamespaceWires } from '../chaos/namespaces.ts';
import { patiently } from '../chaos/patiently.ts';
import { readYaml } from '../deploy/support/manifests.ts';
import { repositoryRoot } from '../support/repository-root.ts';
import { eventually, WAIT_MS_MAX } from '../support/wait-for.ts';
import { Container, volumeOf } from './container.ts';

interface Service {
  readonly hostname: string;
  readonly command: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
  readonly healthcheck: { readonly test: readonly string[] };
}

interface Row {
  readonly pid: string;
  readonly replicas: readonly { readonly in_sync: boolean }[];
}

const SECRETS = { RABBITMQ_ERLANG_COOKIE: 'of the three containers', RABBITMQ_DEFAULT_PASS: 'secret' };
/** For a busy machine. A killed node is noticed at once, because its port is closed. */
const PATIENCE = '--set=cluster.node_timeout=15000';
const BODIES = Array.from({ length: 1000 }, (_, index) => `message ${index}`);

test('three containers form a cluster, and all confirmed messages survive the killed leader', async (t) => {
  const cleanUps: (() => unknown)[] = [];
  const owner = { after: (cleanUp: () => unknown) => cleanUps.unshift(cleanUp) };
  t.after(async () => {
    for (const cleanUp of cleanUps) await cleanUp();
  });
  const wires = await NamespaceWires.open(3);
  owner.after(() => wires.close());
  // The wires can be gone before the end of a killed node reaches its client, whose socket would then stay open.
  const clients = new AbortController();
  owner.after(() => clients.abort());
  const socketOptions = { noDelay: true, signal: clients.signal };
  const { services } = readYaml<{ services: Record<string, Service> }>(
    join(repositoryRoot, 'deploy/docker/compose.yaml'),
  );
  const containers = Object.values(services).map((service) => ({ ...service, container: new Container(owner) }));
  const nodes = containers.map(({ container, hostname, command, environment, healthcheck }, index) => {
    const { address, launcher } = wires.placeOf(index + 1);
    const options = {
      hostName: hostname,
      network: launcher,
      environment: { ...environment, ...SECRETS },
      mounts: { '/var/lib/warren': volumeOf(1000) },
      isRestricted: true,
    };
    const child = container.start([...command, PATIENCE], options);
    const ended = once(child, 'exit');
    const kill = async () => {
      child.kill('SIGKILL');
      await ended;
    };
    owner.after(kill);
    const execute = (...words: readonly string[]) => container.execute(words, options);
    const open = async () => {
      const connection = await connect(`amqp://warren:secret@${address}`, socketOptions);
      connection.on('error', () => {}); // expected: its node is killed
      return connection.createConfirmChannel();
    };
    return { kill, execute, open, checkHealth: () => execute(...healthcheck.test.slice(1)) };
  });
  const channels = await Promise.all(nodes.map(({ open }) => patiently(2 * WAIT_MS_MAX, open)));
  for (const { checkHealth } of nodes) checkHealth();
  const [first, second] = [nodes[0]!, nodes[1]!];
  const queue = (): Row =>
    JSON.parse(second.execute('rabbitmqctl', 'list_queues', 'pid', 'replicas', '--formatter', 'json'))[0];

  first.execute('warrenctl', 'set_policy', 'replicated', '^hello$', '{"ha-mode":"all"}');
  const [sender, receiver] = [channels[0]!, channels[1]!];
  await sender.assertQueue('hello', { durable: true });
  await eventually([true, true, true], () => queue().replicas.map((replica) => replica.in_sync));
  for (const body of BODIES) sender.sendToQueue('hello', Buffer.from(body), { persistent: true });
  await sender.waitForConfirms();
  assert.match(queue().pid, /rabbit@warren1/);

  await first.kill();
  await eventually(true, () => /rabbit@warren[23]/.test(queue().pid));
  const received: string[] = [];
  await receiver.consume('hello', (message) => {
    received.push(String(message!.content));
    receiver.ack(message!);
  });
  await eventually(BODIES, () => received);
});
