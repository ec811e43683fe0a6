/** A migration gives Warren's nodes the queues of the old broker's nodes. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ApiClient } from '../plugins/management/support/api.ts';
import { startOldCluster } from '../plugins/migration/old-cluster.ts';
import { control, LocalCluster } from './support/local-cluster.ts';

test('copied queues are spread over the nodes as they were spread', async (t) => {
  const [old, nodes] = await Promise.all([startOldCluster(t), new LocalCluster(t).start()]);
  const places: Record<string, number> = { a: 2, b: 0, c: 2, d: 1, quorum1: 1, quorum2: 2 };
  for (const name of Object.keys(places)) {
    const type = name.startsWith('quorum') ? 'quorum' : 'classic';
    await old.api.ok('PUT', `/api/queues/%2F/${name}`, { durable: true, arguments: { 'x-queue-type': type } });
  }
  old.edit = (path, json) => {
    if (path === 'queues') for (const it of json) it.node &&= old.nodes[places[it.name]!]!.name;
  };
  await control(nodes[0]!, 'migrate', 'start', old.nodes[0]!.url, '--allow-plain-text');
  const api = new ApiClient(nodes[0]!.ports.management);
  const names = (await api.ok('GET', '/api/nodes')).map(({ name }: { name: string }) => name).sort();
  const copies: { name: string; node: string }[] = await api.ok('GET', '/api/queues?columns=name,node');
  assert.deepEqual(Object.fromEntries(copies.map(({ name, node }) => [name, names.indexOf(node)])), places);
});
