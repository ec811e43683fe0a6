/**
 * Starts a cluster of three, and returns a node that leads none of the queues, except the exclusive ones of its clients.
 *
 * It is a RAM node, because such a node is never chosen as a leader, whatever the type of the queue. A queue that is not
 * durable needs a policy to leave the node of its client. q2 has a replica on each node, other classic queues have one.
 */
import assert from 'node:assert/strict';
import { control, type LocalCluster, PATIENT_CLUSTER } from '../clustered/support/local-cluster.ts';
import { connect } from '../support/raw-client/connect.ts';
import type { BrokerAddress } from '../support/raw-client/connection.ts';
import { DROPPING_POLICY, DROPPING_PREFIX } from './exemptions.ts';

const KINDS_OF_QUEUES = [
  { queue: 'q1' },
  { queue: 'q2', durable: true },
  { queue: 'q3', durable: true, arguments: { 'x-queue-type': 'quorum' } },
];

export async function startOtherNode(cluster: LocalCluster): Promise<BrokerAddress> {
  const node = (await cluster.start(...PATIENT_CLUSTER))[2]!;
  await control(node, 'stop_app');
  await control(node, 'change_cluster_node_type', 'ram');
  await control(node, 'start_app');
  const [one, all] = [{ 'ha-mode': 'exactly', 'ha-params': 1 }, { 'ha-mode': 'all' }];
  const policies = [
    ['.*', one],
    ['q2$', all],
    [`^${DROPPING_PREFIX}`, { ...one, ...DROPPING_POLICY }],
    [`^${DROPPING_PREFIX}.*q2$`, { ...all, ...DROPPING_POLICY }],
  ] as const;
  for (const [i, [pattern, definition]] of policies.entries())
    await control(node, 'set_policy', `--priority=${i}`, `p${i}`, pattern, JSON.stringify(definition));
  const port = Number(/port: (\d+), protocol: amqp,/.exec(await control(node, 'status'))?.[1]);
  const address = { host: '127.0.0.1', port };

  const connection = await connect(address);
  const channel = await connection.openChannel(1);
  for (const fields of KINDS_OF_QUEUES) await channel.call('queue.declare', fields);
  const leaders = await control(node, 'list_queues', 'name', 'pid');
  assert.equal(leaders.match(/@/g)?.length, KINDS_OF_QUEUES.length, leaders);
  assert.ok(!leaders.includes(node.nodeName), `${node.nodeName} leads a queue:\n${leaders}`);
  for (const { queue } of KINDS_OF_QUEUES) await channel.call('queue.delete', { queue });
  connection.destroy();
  return address;
}
