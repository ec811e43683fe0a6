/** Termini and the management node on three real nodes, one of which is killed. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LocalCluster } from '../../../clustered/support/local-cluster.ts';
import { eventually } from '../../../support/wait-for.ts';
import { NodeClient, take } from './client.ts';

test('replies cross nodes, and queues are managed through another node while their leader is down', async (context) => {
  const nodes = await new LocalCluster(context).start();
  const [near, far] = [new NodeClient(nodes[0]!.ports.amqp), new NodeClient(nodes[1]!.ports.amqp)];
  for (const capability of ['temporary-queue', 'rabbitmq:volatile-queue']) {
    const receiver = await near.receiver({ dynamic: true, capabilities: [capability] }, { snd_settle_mode: 1 });
    const reply = take(receiver);
    await near.request(`GET ${receiver.source.address}`); // the credit arrives before this request
    await far.send(receiver.source.address, { body: capability });
    assert.equal((await reply).body, capability);
  }

  await near.request('PUT /queues/single');
  const [, before] = await near.request('PUT /queues/safe', { arguments: { 'x-queue-type': 'quorum' } });
  const names = ['warren1@localhost', 'warren2@localhost', 'warren3@localhost'];
  assert.deepEqual([before.leader, before.replicas.toSorted()], [names[0], names]);
  await far.send('/queues/safe', { durable: true, body: '' });
  process.kill(nodes[0]!.pid, 'SIGKILL');
  await eventually([200, 1, true], async () => {
    const [status, { leader, message_count }] = await far.request('GET /queues/safe');
    return [status, message_count, names.slice(1).includes(leader)];
  });
  assert.match((await far.request('GET /queues/single')).join(' '), /^404 .*is down/);
  assert.deepEqual(await far.request('DELETE /queues/safe'), [200, { message_count: 1 }]);
});
