/** AMQP 1.0 clients as operators see them. The operator, the client and the queue are on different nodes. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { clientOf, control, LocalCluster, publish } from '../../clustered/support/local-cluster.ts';
import { eventually } from '../../support/wait-for.ts';
import { ApiClient } from '../management/support/api.ts';
import { Peer } from './wire/peer.ts';

test('operating a cluster with AMQP 1.0 clients', async (context) => {
  const [a, b, c] = await new LocalCluster(context).start();
  assert.ok(a !== undefined && b !== undefined && c !== undefined);
  const api = new ApiClient(a.ports.management);
  const { channel } = await clientOf(context, c);
  await channel.assertQueue('jobs');
  await publish(channel, 'jobs', ['a', 'b']);
  await eventually(true, async () => /amqp_1_0\tenabled/.test(await control(b, 'list_feature_flags')));
  const peer = await Peer.begin(b.ports.amqp, { containerId: 'worker' });
  await peer.sender('jobs');
  await peer.receiver('jobs');
  peer.credit(0, 1);
  await peer.letters(1);
  const listed = async (what: string, ...columns: readonly string[]) =>
    (await control(a, '-s', `list_amqp10_${what}`, ...columns)).trim().split('\n');
  const [name = ''] = await listed('connections', 'name');
  const path = `/api/connections/${encodeURIComponent(name)}`;

  await context.test('warrenctl lists connections, sessions and links', async () => {
    assert.deepEqual(await listed('connections', 'container_id,protocol'), ['worker\tAMQP 1-0']);
    assert.deepEqual(await listed('sessions'), ['worker\t0\t2\t4000\t999999']);
    assert.deepEqual(await listed('links'), [
      'worker\ts\tincoming\t/queues/jobs\t1000',
      'worker\tr\toutgoing\t/queues/jobs\t0',
    ]);
    await assert.rejects(listed('links', 'credits'), /credits are not supported; expected address, /);
  });

  await context.test('explain finds the receiver without credit from its queue and from its connection', async () => {
    assert.match(await control(a, 'explain', 'queue', 'jobs'), /receiver of connection 'worker'/);
    assert.match(await control(a, 'explain', 'connection', name), /receiver of queue 'jobs' has given no credit/);
  });

  await context.test('links beyond 512 KiB are counted, but not listed', async () => {
    for (let handle = 2; handle < 200; handle++)
      await peer.sender(null, { handle, name: `${handle}`.padEnd(1000, '€') });
    const [{ incoming_links, outgoing_links, omitted_links }] = await api.ok('GET', `${path}/sessions`);
    assert.ok(omitted_links > 0 && omitted_links < 50, `${omitted_links} omitted`);
    assert.deepEqual([outgoing_links.length, incoming_links.length + omitted_links], [1, 199]);
    assert.deepEqual(await listed('sessions', 'links'), ['200']);
  });

  await context.test('a client is listed and closed while another node is down', async () => {
    const other = await Peer.begin(b.ports.amqp, { containerId: 'other' });
    process.kill(c.pid, 'SIGKILL');
    const [, otherName = ''] = await listed('sessions', 'conn_name');
    const otherPath = `/api/connections/${encodeURIComponent(otherName)}`;
    assert.deepEqual(await api.ok('GET', `${otherPath}/sessions?columns=channel_number`), [{ channel_number: 0 }]);
    await api.ok('DELETE', otherPath);
    assert.match(await other.error('close'), /^amqp:connection:forced: .*management/);
  });
});
