/** Mail in both directions on three nodes, of which one is killed. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { clientOf, control, LocalCluster } from '../../clustered/support/local-cluster.ts';
import { eventually, waitFor } from '../../support/wait-for.ts';
import { ApiClient } from '../management/support/api.ts';
import { auth, configOf, SmtpClient, startRelay } from './support.ts';

test('accepted mail is sent although the node of the task and the queue is killed', async (t) => {
  const { keys, mails, refusals } = await startRelay(t);
  const flags = Object.entries(configOf(keys)).map(([key, value]) => `--set=${key}=${value}`);
  const nodes = await new LocalCluster(t).start(...flags);
  const tasks = () => control(nodes[0]!, 'list_tasks');
  await eventually(true, async () => (await tasks()).includes("no queue 'out'"));
  const listed = await tasks();
  const owner = nodes.find(({ nodeName }) => listed.includes(nodeName))!;
  const other = nodes.find((node) => node !== owner)!;
  const { channel } = await clientOf(t, owner);
  await channel.assertQueue('out', {
    arguments: { 'x-queue-type': 'quorum', 'x-queue-leader-locator': 'client-local' },
  });
  await channel.bindQueue('out', 'amq.topic', '#');
  const api = new ApiClient(other.ports.management);
  await eventually(3, async () => (await api.request('GET', '/api/queues/%2F/out')).json.online?.length);

  const port = Number(/port: (\d+), protocol: smtp\b/.exec(await control(other, 'listeners'))?.[1]);
  const client = await SmtpClient.after(t, port, auth());
  refusals.set('RCPT before@example.com', '450 try later');
  assert.equal(await client.send('Subject: a', ['before@example.com']), 250);
  await eventually(true, async () => (await tasks()).includes('450 try later'));
  process.kill(owner.pid, 'SIGKILL');
  refusals.clear();
  assert.equal(await client.send('Subject: b', ['after@example.com']), 250);
  await waitFor(() => mails.length >= 2);
  assert.deepEqual(mails.map(({ to }) => to).sort(), ['after@example.com', 'before@example.com']);
});
