/** The last release and this checkout send each other snapshots of the metadata, and open what the other has installed. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { connect } from 'amqplib';
import { HOLD, startOldCluster, type UpgradedNode } from './node.ts';
import { oldRelease, PREVIOUS_RELEASE } from './old-release.ts';

const CHANNEL_COUNT = 50;
/** Makes a snapshot of several parts, which end inside of characters. */
const ARGUMENTS = { padding: '€'.repeat(3000) };

async function metricOf({ ready }: UpgradedNode, name: string): Promise<number> {
  const text = await (await fetch(`http://127.0.0.1:${ready.ports.prometheus}/metrics`)).text();
  return Number(new RegExp(`^rabbitmq_raft_log_${name}\\S* (\\d+)`, 'm').exec(text)![1]);
}

/** Adds bindings, and then changes the metadata until `others` have dropped the entries of these bindings. */
async function outgrowLog(others: readonly UpgradedNode[], queue: string): Promise<void> {
  const model = await connect(others[0]!.url);
  const channels = await Promise.all(Array.from({ length: CHANNEL_COUNT }, () => model.createChannel()));
  await channels[0]!.assertQueue(queue);
  await Promise.all(channels.map((channel, i) => channel.bindQueue(queue, 'amq.direct', `${i}`, ARGUMENTS)));
  const index = await metricOf(others[0]!, 'last_applied_index');
  for (const node of others) {
    while ((await metricOf(node, 'snapshot_index')) < index) {
      for (let round = 0; round < 5; round++) {
        await Promise.all(channels.map((channel, i) => channel.assertExchange(`x${i}`, 'direct')));
        await Promise.all(channels.map((channel, i) => channel.deleteExchange(`x${i}`)));
      }
    }
  }
  await model.close();
}

test('a node that is far behind catches up from a node of the other release', async (context) => {
  const old = oldRelease(PREVIOUS_RELEASE);
  const [first, second, last] = await startOldCluster(context, 3, old);
  assert.ok(first !== undefined && second !== undefined && last !== undefined);
  const start = (node: UpgradedNode, program: string | null) => node.start(program, program === null ? HOLD : {});
  const restart = (node: UpgradedNode, program: string | null) => node.stop().then(() => start(node, program));
  const bindingsOf = async (node: UpgradedNode) => (await node.control('list_bindings')).split('\n').sort();

  await first.stop();
  await outgrowLog([second, last], 'from old');
  await start(first, null);
  assert.deepEqual(await bindingsOf(first), await bindingsOf(second));

  await restart(second, null);
  await last.stop();
  await outgrowLog([first, second], 'from new');
  await start(last, old);
  const expected = await bindingsOf(second);
  assert.equal(expected.filter((line) => line.includes(ARGUMENTS.padding)).length, 2 * CHANNEL_COUNT);
  assert.deepEqual(await bindingsOf(last), expected);

  await restart(first, old);
  assert.deepEqual(await bindingsOf(first), expected);
});
