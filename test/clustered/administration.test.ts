/** Administration over HTTP and with warrenctl, on three real processes of which one is killed. */
import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { SAMPLE_DEFINITIONS } from '../plugins/management/administration/sample-definitions.ts';
import { ApiClient } from '../plugins/management/support/api.ts';
import { eventually } from '../support/wait-for.ts';
import { control, LocalCluster } from './support/local-cluster.ts';

test('with one node down, changes reach the other nodes, and answers name the missing node', async (t) => {
  const cluster = new LocalCluster(t);
  const [first, second, third] = await cluster.start();
  assert.ok(first && second && third);
  const [writer, reader] = [new ApiClient(first.ports.management), new ApiClient(second.ports.management)];
  process.kill(third.pid, 'SIGKILL');

  // The import is refused while the cluster elects a controller.
  await eventually('204', async () =>
    String((await writer.request('POST', '/api/definitions', SAMPLE_DEFINITIONS)).status),
  );
  await control(first, 'update_vhost_metadata', 'team', '--description', '');
  const state = { [first.nodeName]: 'running', [second.nodeName]: 'running', [third.nodeName]: 'nodedown' };
  await eventually(JSON.stringify(['', ['a'], Object.values(state)]), async () => {
    const { json } = await reader.request('GET', '/api/vhosts/team');
    return JSON.stringify([json.description, json.tags, Object.keys(state).map((name) => json.cluster_state?.[name])]);
  });
  await eventually(third.nodeName, async () =>
    (await reader.request('GET', '/api/vhosts')).headers.get('x-silent-nodes'),
  );
  assert.deepEqual(await reader.ok('GET', '/api/definitions'), await writer.ok('GET', '/api/definitions'));

  const file = join(cluster.folder, 'definitions.json');
  await writeFile(file, JSON.stringify(SAMPLE_DEFINITIONS));
  assert.match(await control(second, 'import_definitions', '--dry-run', file), /^update vhost "team": description$/m);
});
