/** A single node with a large message grows into a cluster of two processes. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { control } from '../clustered/support/local-cluster.ts';
import { amqpClient } from '../plugins/management/objects/support.ts';
import { freePort } from '../support/broker/ports.ts';
import { WarrenProcess } from '../support/broker/warren-process.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';
import { eventually } from '../support/wait-for.ts';

const COOKIE = 'the cookie of this test';

test('while a large message keeps a queue from getting a replica, a warning names the queue', async (t) => {
  const folder = temporaryFolder('blocked-joins');
  const cookieFile = join(folder, 'cookie');
  writeFileSync(cookieFile, COOKIE, { mode: 0o600 });
  const start = async (name: string, port: number | null) => {
    const warren = await WarrenProcess.start({
      dataDir: join(folder, name),
      settings: { 'warren.node_name': `${name}@localhost`, ...(port !== null && { 'cluster.port': String(port) }) },
      environment: { RABBITMQ_ERLANG_COOKIE: COOKIE },
    });
    t.after(() => warren.kill());
    return { ...warren.ready, cookieFile, warren };
  };
  const alone = await start('a', null);
  const { model, channel } = await amqpClient(alone.ports.amqp, '/');
  await channel.assertQueue('images', { arguments: { 'x-queue-type': 'quorum' } });
  channel.sendToQueue('images', Buffer.alloc(100_000), { persistent: true });
  await channel.waitForConfirms();
  await model.close();
  await alone.warren.kill();

  const port = await freePort();
  const a = await start('a', port);
  const b = await start('b', await freePort());
  for (const words of [['stop_app'], ['join_cluster', `a@localhost:${port}`], ['start_app']])
    await control(b, ...words);
  const isWarned = async () => /cannot join queue 'images' .* 64 KiB/.test(await control(a, 'status'));
  await eventually(true, isWarned);
  await control(a, 'purge_queue', 'images');
  await eventually(false, isWarned);
  await eventually(true, async () => /b@localhost.*follower/.test(await control(a, 'quorum_status', 'images')));
});
