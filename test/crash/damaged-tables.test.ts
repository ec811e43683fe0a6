/**
 * Goal: a table file that becomes unusable while the node runs is named in a message, although LevelDB maps its tables
 * into memory.
 *
 * Method: a queue is filled and moved into tables. The files are damaged under a running node.
 */
import assert from 'node:assert/strict';
import { cpSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import { before, type TestContext, test } from 'node:test';
import { setTimeout as delay } from 'node:timers/promises';
import { control } from '../clustered/support/local-cluster.ts';
import { WarrenProcess } from '../support/broker/warren-process.ts';
import { connect } from '../support/raw-client/connect.ts';
import { flipText, intoTables, tableWith } from '../support/storage/table-files.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';
import { waitFor } from '../support/wait-for.ts';

const MESSAGES = 500;
/** Longer than the pause between two checks of the sizes of a few tables. */
const CHECK_PAUSE_MS = 50;

const skip = process.env['WARREN_ORACLE'] === '1' ? 'the files of the original are not ours to damage' : false;
const original = join(temporaryFolder('tables'), 'data');

before(async () => {
  if (skip !== false) return;
  const warren = await WarrenProcess.start({ dataDir: original });
  const channel = await (await connect(warren.address)).openChannel();
  await channel.declareQueue({ queue: 'orders', durable: true });
  await channel.call('confirm.select');
  for (let i = 1; i <= MESSAGES; i++) {
    channel.publish({ routingKey: 'orders', properties: { deliveryMode: 2 }, body: Buffer.alloc(1000, `order ${i} `) });
    if (i % 50 === 0) await channel.expectAcks(i);
  }
  await channel.connection.close();
  assert.equal(await warren.stop(), 0);
  await intoTables(join(original, 'messages'));
});

function copyOfData(): string {
  const dataDir = join(temporaryFolder('tables'), 'data');
  cpSync(original, dataDir, { recursive: true });
  return dataDir;
}

async function start(context: TestContext, dataDir: string): Promise<WarrenProcess> {
  const warren = await WarrenProcess.start({ dataDir });
  context.after(() => warren.kill());
  return warren;
}

/** Truncates a table under a running node, and reads the queue until the node ends. */
async function truncateAndRead(context: TestContext) {
  const dataDir = copyOfData();
  const warren = await start(context, dataDir);
  const channel = await (await connect(warren.address)).openChannel();
  await channel.inspect('orders');
  const table = tableWith(join(dataDir, 'messages'), 'order 220 ');
  truncateSync(table, 4096);
  await delay(CHECK_PAUSE_MS);
  await assert.rejects(channel.drain('orders'));
  await waitFor(() => !warren.isRunning);
  return { warren, table, exitCode: await warren.stop() };
}

test('a table that is truncated while the node runs is named, and the node ends with exit code 1', {
  skip,
}, async (context) => {
  let run = await truncateAndRead(context);
  // Background work of the start can reach the table between two checks. The process then ends by a signal.
  for (let again = 0; again < 4 && run.exitCode === null; again++) run = await truncateAndRead(context);
  const { warren, table, exitCode } = run;
  assert.equal(exitCode, 1);
  await waitFor(() => warren.output.includes('--accept-damage'));
  assert.ok(warren.output.includes(`table ${table} has 4096 bytes`), warren.output);
});

test('after three runs without a stop, the start reads all tables and names the damaged one', {
  skip,
}, async (context) => {
  const dataDir = copyOfData();
  const table = flipText(join(dataDir, 'messages'), 'order 220 ');
  for (let run = 0; run < 3; run++) await (await start(context, dataDir)).kill();
  await assert.rejects(start(context, dataDir), /ended with code 1/);
  await assert.rejects(start(context, dataDir), (error: Error) => error.message.includes(`table ${table} is damaged`));
});

test('warrenctl scrub reports a damaged record with its queue, and the node continues with a warning', {
  skip,
}, async (context) => {
  const dataDir = copyOfData();
  const { ready } = await start(context, dataDir);
  assert.match(
    await control(ready, 'scrub'),
    /^State: idle\nRead: \d{6} bytes\nLast completed: 2.*\nNext: 2.*\n.*: 0\n$/,
  );
  flipText(join(dataDir, 'messages'), 'order 220 ');
  const stderr = /records: 2\n \* table .*\n \* record 6d\w+ of .* is damaged \(queue 'orders' in vhost '\/'\)/;
  await assert.rejects(control(ready, 'scrub'), { code: 69, stderr });
  assert.equal(JSON.parse(await control(ready, 'scrub_status', '--formatter', 'json')).damage_count, 2);
  assert.match(await control(ready, 'status'), /the scrub has found damaged data: table /);
  const metrics = await (await fetch(`http://127.0.0.1:${ready.ports.prometheus}/metrics`)).text();
  assert.match(metrics, /^warren_scrub_findings 2$/m);
});
