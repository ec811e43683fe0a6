/**
 * Scales a StatefulSet from three pods to two and back, with real nodes, the real hook and a fake Kubernetes API.
 */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { type KubernetesApi, startKubernetesApi, statefulSet } from '../support/kubernetes-api.ts';
import { repositoryRoot } from '../support/repository-root.ts';
import { eventually } from '../support/wait-for.ts';
import { bodies, clientOf, control, LocalCluster, type LocalNode, publish, take } from './support/local-cluster.ts';

/** Runs the preStop hook of the manifest for the pod `name`, and returns its output. */
async function preStop(api: KubernetesApi, node: LocalNode, name: string): Promise<string> {
  const address = ['--cookie-file', node.cookieFile, '--address', `127.0.0.1:${node.ports.admin}`];
  const words = [join(repositoryRoot, 'bin/warrenctl'), ...address, 'pre_stop', '--service-account', api.accountDir];
  const env = { ...process.env, ...api.environment, POD_NAME: name };
  return (await promisify(execFile)(process.execPath, words, { env })).stdout;
}

async function membersOf(node: LocalNode): Promise<string> {
  const status = JSON.parse(await control(node, 'cluster_status', '--formatter', 'json'));
  return `${[...status.disk_nodes].sort().join()} running ${status.running_nodes.length}, ${status.alarms.join()}`;
}

test('scaling down loses no message, even of a queue with one replica, and the pod rejoins when scaled up', async (context) => {
  const api = await startKubernetesApi(context);
  const cluster = new LocalCluster(context);
  const [first, second, third] = await cluster.start();
  await control(first!, 'set_policy', 'ha-two', '^two\\.', '{"ha-mode":"exactly","ha-params":2}');
  const onThird = (await clientOf(context, third!)).channel;
  const quorum = { 'x-queue-type': 'quorum' };
  const queues = [
    ['only.here', {}],
    ['two.copies', {}],
    ['three.copies', quorum],
  ] as const;
  // This is more data than the leader keeps in memory for new replicas.
  const texts = bodies(300).map((text) => text.padEnd(8192, '.'));
  for (const [name, args] of queues) {
    await onThird.assertQueue(name, { durable: true, arguments: args });
    await publish(onThird, name, texts);
  }

  api.answer = statefulSet(3);
  const restarting = 'warren2@localhost is drained and stays a member: mq is to have 3 replicas, mq-1 is one of them\n';
  assert.equal(await preStop(api, second!, 'mq-1'), restarting);

  api.answer = statefulSet(2);
  const leaving =
    'warren3@localhost has left the cluster for good: mq is to have 2 replicas, mq-2 is not one of them\n';
  assert.equal(await preStop(api, third!, 'mq-2'), leaving);
  const two = 'warren1@localhost,warren2@localhost';
  await eventually(`${two} running 2, `, () => membersOf(first!));
  const onFirst = (await clientOf(context, first!)).channel;
  for (const [name] of queues) {
    const taken = await take(onFirst, name, texts.length);
    assert.deepEqual(
      taken.map(([text]) => text),
      texts,
      name,
    );
  }

  process.kill(third!.pid, 'SIGTERM');
  await eventually('ended', async () => {
    await control(first!, 'ping');
    return isThere(third!.pid) ? 'there' : 'ended';
  });
  cluster.startEnded();
  await eventually(`${two},warren3@localhost running 3, `, () => membersOf(first!));
});

function isThere(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch {
    return false; // expected: it has ended
  }
}
