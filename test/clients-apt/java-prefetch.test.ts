/** The Java client with a global prefetch, on the node that leads its queues and on another one. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { bodies, clientOf, LocalCluster, PATIENT_CLUSTER, publish } from '../clustered/support/local-cluster.ts';
import { java } from './support/java.ts';

test('a global prefetch of the Java client', async (outer) => {
  const nodes = await new LocalCluster(outer).start(...PATIENT_CLUSTER);
  const { channel } = await clientOf(outer, nodes[0]!);
  const fill = async (name: string, count: number): Promise<string> => {
    await channel.assertQueue(name);
    await publish(channel, name, bodies(count));
    return name;
  };

  for (const [index, where] of ['on the leader', 'on another node'].entries()) {
    const port = String(nodes[index]!.ports.amqp);

    await outer.test(`is shared by the queues of a worker ${where}`, async (context) => {
      const [reports, mail] = [await fill(`reports ${where}`, 390), await fill(`mail ${where}`, 5)];
      const jobs = await java(context, 'Worker', [port, '100', reports, mail]).nextLines(50);
      assert.equal(jobs.filter((queue) => queue === mail).length, 5);
    });

    await outer.test(`leaves the other jobs to a second worker ${where}`, async (context) => {
      const jobs = await fill(`jobs ${where}`, 100);
      await java(context, 'Worker', [port, '600000', jobs]).nextLines(1);
      await java(context, 'Worker', [port, '0', jobs]).nextLines(96);
    });
  }
});
