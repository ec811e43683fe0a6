/** Responses have the keys and types that RabbitMQ's responses have: see recorded-keys.tsv. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { repositoryRoot } from '../../../support/repository-root.ts';
import { assertShape, type Shape } from '../support/shapes.ts';
import { amqpClient, startWithUsers } from './support.ts';

/**
 * Optional keys that the objects of this test lack: they need TLS, mirrors, time or another protocol, or describe
 * RabbitMQ's storage. Every other optional key must appear in at least one object of a list.
 */
const ABSENT =
  /^(idle_since|net_ticktime|open_files|readers|segments|storage_version|operator_policy|.*slave.*|.*_dlx|LastLog Index|Last Log Index)$/;

function recordedShapes(): ReadonlyMap<string, Shape> {
  const [, ...blocks] = readFileSync(
    join(repositoryRoot, 'test/plugins/management/objects/recorded-keys.tsv'),
    'utf8',
  ).split('\n\n');
  const shapes = new Map<string, Shape>();
  for (const [paths = '', ...lines] of blocks.map((block) => block.split('\n'))) {
    const entries = lines.map((line) => line.split('\t')).flatMap(([type, ...keys]) => keys.map((key) => [key, type]));
    for (const path of paths.split(' ')) shapes.set(path, Object.fromEntries(entries));
  }
  return shapes;
}

test('responses have the recorded keys and types', async (context) => {
  const policies = [
    { vhost: 'v', name: 'all', pattern: '.', definition: { 'max-length': 100, 'alternate-exchange': 'none' } },
  ];
  const { api, node } = await startWithUsers(context, { policies });
  const { channel } = await amqpClient(node.ports.amqp, 'v');
  await channel.assertExchange('x', 'topic');
  await channel.bindExchange('x', 'amq.fanout', '');
  await channel.assertQueue('q', { exclusive: true });
  await channel.assertQueue('quorum', { arguments: { 'x-queue-type': 'quorum', 'x-single-active-consumer': true } });
  await channel.bindQueue('q', 'x', 'key');
  for (let i = 0; i < 3; i++) channel.publish('x', 'key', Buffer.from('body'), { timestamp: 1_700_000_000 });
  await channel.waitForConfirms();
  await channel.prefetch(1);
  await channel.consume('quorum', () => {});
  await new Promise((resolve) => channel.consume('q', resolve, { exclusive: true }));
  const [connection] = await api.ok('GET', '/api/connections');
  const values: Readonly<Record<string, string>> = {
    vhost: 'v',
    queue: 'q',
    exchange: 'x',
    source: 'x',
    dtype: 'q',
    destination: 'q',
    props: 'key',
    username: 'guest',
    node: connection.node,
    connection: connection.name,
    channel: `${connection.name} (1)`,
    port: String(api.port),
    protocol: 'amqp',
  };
  for (const [path, shape] of recordedShapes()) {
    await context.test(path, async () => {
      const url = path
        .replace(':queue/status', 'quorum/status')
        .replace(/:(\w+)/g, (_, name) => encodeURIComponent(values[name]!));
      const response = await api.ok('GET', url);
      assertShape(response, shape);
      if (!Array.isArray(response)) return;
      const optional = Object.keys(shape).flatMap((key) => /^([^.]+)\?$/.exec(key)?.[1] ?? []);
      assert.deepEqual(
        optional.filter((key) => !ABSENT.test(key) && !response.some((object) => key in object)),
        [],
      );
    });
  }
});

test('the comparison finds a missing key, a wrong type and an empty list', () => {
  for (const response of [{}, { a: [{}] }, { a: [{ b: 1.5 }] }, { a: null }, []]) {
    assert.throws(() => assertShape(response, { a: 'array', 'a[].b': 'integer' }));
  }
});
