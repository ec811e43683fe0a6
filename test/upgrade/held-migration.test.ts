/** While an upgrade is held, a node of 0.13.0 can serve the clients of a migration, so the rules of that version apply. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { control } from '../clustered/support/local-cluster.ts';
import { ApiClient, startApiNode } from '../plugins/management/support/api.ts';
import { WarrenProcess } from '../support/broker/warren-process.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';
import { HOLD } from './node.ts';
import { oldRelease } from './old-release.ts';

test('a converted queue needs the relaxed checks, and abort closes the vhost without a known client', async (t) => {
  const old = await startApiNode(t, { config: { cluster_name: 'old' } });
  const jobs = '/api/queues/%2F/jobs';
  await old.api.ok('PUT', jobs, {});
  const dataDir = join(temporaryFolder('held'), 'data');
  const settings = { ...HOLD, 'distribution.port': '0' };
  await (await WarrenProcess.start({ dataDir, settings, program: oldRelease('level15') })).stop();
  const warren = await WarrenProcess.start({ dataDir, settings });
  t.after(() => warren.stop());
  const migrate = (...words: string[]) => control(warren.ready, 'migrate', ...words);
  await migrate('start', `http://guest:guest@127.0.0.1:${old.api.port}`);
  await control(warren.ready, 'delete_queue', 'jobs');
  await new ApiClient(warren.ready.ports.management).ok('PUT', jobs, { arguments: { 'x-queue-type': 'quorum' } });
  await assert.rejects(migrate('finish'), /'jobs' is a quorum queue only in Warren/);
  assert.match(await migrate('abort'), /Warren refuses the clients/);
});
