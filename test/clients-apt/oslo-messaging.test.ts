/**
 * OpenStack's RPC library with its default settings, in a rolling restart of three real nodes. None of its queues and
 * exchanges is durable.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { control, LocalCluster, type LocalNode, PATIENT_CLUSTER } from '../clustered/support/local-cluster.ts';
import { eventually } from '../support/wait-for.ts';
import { type Program, python } from './program.ts';

const KINDS = ['call', 'cast', 'fanout'];

/** Reads the lines of a client into `lines` until it has completed ten more requests of each kind. */
async function progress(client: Program, lines: string[]): Promise<void> {
  lines.push(...(await client.unreadLines()));
  const from = lines.length;
  const countOf = (kind: string): number => lines.slice(from).filter((line) => line.startsWith(kind)).length;
  while (KINDS.some((kind) => countOf(kind) < 10)) lines.push(...(await client.nextLines(1)));
}

/** Lists the nodes from `first` on, so that the programs begin on different ones. */
function urlOf(nodes: readonly LocalNode[], first: number): string {
  const hosts = nodes.map((_, i) => `guest:guest@127.0.0.1:${nodes[(first + i) % nodes.length]!.ports.amqp}`);
  return `rabbit://${hosts.join(',')}/`;
}

test('oslo.messaging loses no call, cast or fanout in a rolling restart under ha-mode all', async (context) => {
  const cluster = new LocalCluster(context);
  const nodes = await cluster.start(...PATIENT_CLUSTER);
  await control(nodes[0]!, 'set_policy', 'ha', '^(?!amq\\.).*', '{"ha-mode":"all"}');
  const start = (role: string, i: number) => python(context, 'oslo_rpc.py', [role, urlOf(nodes, i), `${role}${i}`]);
  const servers = [0, 1, 2].map((i) => start('server', i));
  for (const server of servers) assert.deepEqual(await server.nextLines(1), ['ready']);
  const consumerCount = async () => (await control(nodes[0]!, 'list_consumers', 'queue_name')).match(/^work/gm)?.length;
  await eventually(3 * servers.length, consumerCount);
  const clients = [0, 1].map((i) => start('client', i));
  const sent = clients.map((): string[] => []);
  const work = () => Promise.all(clients.map((client, i) => progress(client, sent[i]!)));

  await work();
  for (const node of nodes) {
    await cluster.end(node, 'SIGTERM');
    await work();
    assert.equal((await cluster.restarted(node)).ports.amqp, node.ports.amqp);
  }
  await work();
  for (const client of clients) client.signal('SIGTERM');
  const requests = [...sent.flat(), ...(await Promise.all(clients.map((client) => client.finish()))).flat()];
  assert.deepEqual(
    requests.filter((line) => line.startsWith('failed')),
    [],
  );

  const received = servers.map(() => new Set<string>());
  await eventually([], async () => {
    for (const [i, server] of servers.entries()) for (const line of await server.unreadLines()) received[i]!.add(line);
    const countOf = (request: string): number => received.filter((lines) => lines.has(request)).length;
    return requests.filter((request) => countOf(request) < (request.startsWith('fanout') ? servers.length : 1));
  });
  context.diagnostic(`${requests.length} requests`);
});
