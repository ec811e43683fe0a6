/** Kills the node in the middle of each command, and repeats the command. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { drainTexts, fill, numbers, savedTexts } from '../../admin/backup/support.ts';
import { eventually } from '../../support/wait-for.ts';
import { planSites, run, type Site } from './sites.ts';

const COUNT = 4000;

async function restart(site: Site): Promise<void> {
  await site.kill();
  await site.start();
}

/** Runs a command that writes a file, and kills its node after the first bytes. */
async function interruptFile(site: Site, step: string): Promise<void> {
  const { code } = await run(site.node, ['standby', step, 'file'], {
    writeBytes: async (_path, parts) => {
      for await (const _part of parts) await site.kill();
    },
  });
  assert.notEqual(code, 0);
  await site.start();
}

test('each command can be repeated after kill -9, and no message is lost or doubled', async (context) => {
  const [east, west] = await planSites(context);
  await Promise.all([east.start(), west.start()]);
  const channel = await east.channel(context);
  await channel.assertQueue('jobs');
  await fill(channel, 'jobs', numbers(COUNT), 10_000);

  await west.control('standby_step', 'follow');
  await eventually(
    true,
    async () => (await west.status()).copy?.awaited.length === 1 || (await west.status()).lag_seconds !== null,
  );
  await restart(west);
  await west.control('standby', 'follow');
  await west.caughtUp();

  await interruptFile(west, 'export');
  await west.control('standby', 'export', join(west.folder, 'export'));
  assert.deepEqual(savedTexts(readFileSync(join(west.folder, 'export'))), numbers(COUNT));

  await west.caughtUp();
  await west.control('standby_step', 'switch');
  await eventually(true, async () => (await east.status()).role !== 'active');
  await Promise.all([restart(east), restart(west)]);
  assert.equal(await east.admits(), false);
  await west.control('standby', 'switch');

  const file = join(east.folder, 'unsent');
  await east.control('standby', 'rejoin', file);
  await east.caughtUp();
  await east.kill();
  await fill(
    await west.channel(context),
    'jobs',
    numbers(COUNT).map((text) => `unsent ${text}`),
    10_000,
  );
  await west.kill();
  await east.start();
  await east.control('standby_step', 'take_over');
  await eventually(true, async () => ((await east.status()).copy?.restored_bytes ?? Infinity) > 1e6);
  await restart(east);
  await east.control('standby', 'take_over');
  assert.deepEqual(await drainTexts(await east.channel(context), 'jobs'), numbers(COUNT));

  await west.start();
  await interruptFile(west, 'rejoin');
  assert.equal((await west.status()).role, 'retired');
  await west.control('standby', 'rejoin', file);
  await restart(west);
  await west.control('standby', 'rejoin', file);
  assert.deepEqual(
    savedTexts(readFileSync(file)),
    numbers(COUNT).map((text) => `unsent ${text}`),
  );
});
