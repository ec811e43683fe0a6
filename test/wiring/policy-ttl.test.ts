/** The TTL of a policy across restarts of a real node. Time passes by changing the node's note of its message time. */
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { type ConfirmChannel, connect } from 'amqplib';
import { startNode } from '../../node/index.ts';
import { TIME_FILE } from '../../storage/directory/time-notes.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';
import { eventually } from '../support/wait-for.ts';

const HOUR_MS = 3_600_000;
const COUNT = 100;

test('151: old messages expire one TTL after a policy was first imported, although each start imports it again', async () => {
  const folder = temporaryFolder('policy-ttl');
  const [dataDir, definitions] = [join(folder, 'data'), join(folder, 'definitions.json')];

  async function runNode(use: (channel: ConfirmChannel) => Promise<void>, hoursDown: number): Promise<void> {
    const node = await startNode({ dataDir, config: { load_definitions: definitions } });
    try {
      const connection = await connect(`amqp://127.0.0.1:${node.ports.amqp}`);
      await use(await connection.createConfirmChannel()).finally(() => connection.close());
    } finally {
      await node.stop();
    }
    const [timeMs, wallMs] = readFileSync(join(dataDir, TIME_FILE), 'utf8').split(' ').map(Number);
    writeFileSync(join(dataDir, TIME_FILE), `${timeMs! + hoursDown * HOUR_MS} ${wallMs}\n`);
  }

  async function findOldest(channel: ConfirmChannel): Promise<void> {
    const message = await channel.get('q');
    assert.equal(message === false ? null : message.content.toString(), '0');
  }

  writeFileSync(definitions, '{}');
  await runNode(async (channel) => {
    await channel.assertQueue('q', { durable: true });
    for (let i = 0; i < COUNT; i++) channel.sendToQueue('q', Buffer.from(String(i)), { persistent: true });
    await channel.waitForConfirms();
  }, 24);
  const policy = { vhost: '/', name: 'ttl', pattern: '^q$', definition: { 'message-ttl': 3 * HOUR_MS } };
  writeFileSync(definitions, JSON.stringify({ policies: [policy] }));
  await runNode(findOldest, 2);
  await runNode(findOldest, 2);
  await runNode((channel) => eventually(0, async () => (await channel.checkQueue('q')).messageCount), 0);
});
