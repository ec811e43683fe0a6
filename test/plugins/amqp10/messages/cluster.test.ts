/** The sections of a message between three real nodes. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { clientOf, control, LocalCluster } from '../../../clustered/support/local-cluster.ts';
import { eventually } from '../../../support/wait-for.ts';
import { ApiClient } from '../../management/support/api.ts';
import { payloadClient } from './client.ts';

test('the bare message survives other nodes, a move and a failover', async (context) => {
  const [first, second, third] = await new LocalCluster(context).start();
  assert.ok(first !== undefined && second !== undefined && third !== undefined);
  const { channel } = await clientOf(context, first);
  await channel.assertQueue('from');
  await channel.assertQueue('to', { arguments: { 'x-queue-type': 'quorum' } });
  const api = new ApiClient(second.ports.management);
  await eventually([first.nodeName, 3], async () => {
    const { json } = await api.request('GET', '/api/queues/%2F/to');
    return [json.leader, json.online?.length];
  });
  const client = await payloadClient(context, second.ports.amqp);
  await client.sendSamples('/queues/from');
  await control(third, 'move_messages', 'from', '--to-queue', 'to');
  process.kill(first.pid, 'SIGKILL');
  await client.expectSamples('to');
});
