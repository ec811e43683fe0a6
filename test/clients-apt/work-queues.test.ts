/** Ten pika workers on three nodes fail at random, while the leader of their queue is killed. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { clientOf, control, LocalCluster, PATIENT_CLUSTER, take } from '../clustered/support/local-cluster.ts';
import { eventually } from '../support/wait-for.ts';
import { python } from './program.ts';

const [KEYS, PER_KEY, ROUNDS] = [20, 15, 2];
const [DELAY_MIN_MS, DELAY_MAX_MS, LIMIT] = [25, 200, 6];
/** The clocks of the nodes and of the workers are rounded differently. */
const ROUNDING_MS = 5;

/** A line of pika_workers.py. */
interface Attempt {
  readonly body: string;
  readonly count: number;
  readonly fails: boolean;
  readonly began: number;
  readonly ended: number;
  readonly worker: number;
}

const cluster = new LocalCluster({ after });
const nodes = [...(await cluster.start(...PATIENT_CLUSTER))];
const policy = {
  'ha-mode': 'all',
  'message-group-by': 'header:customer',
  'delayed-retry-type': 'all',
  'delayed-retry-min': DELAY_MIN_MS,
  'delayed-retry-max': DELAY_MAX_MS,
  'delayed-retry-backoff': 'exponential',
  'delivery-limit': LIMIT,
  'dead-letter-exchange': '',
};

/** Returns the bodies of one round: `KEY NUMBER`, with `!` for a poison message. */
function bodiesOf(round: number): string[] {
  return Array.from({ length: KEYS * PER_KEY }, (_, i) => {
    return `${i % KEYS} ${round * PER_KEY + Math.floor(i / KEYS)}${i % 47 === 0 ? '!' : ''}`;
  });
}

/** Waits until a queue has three replicas in sync, and returns the index of its leader. */
async function leaderWhenInSync(queue: string): Promise<number> {
  const read = async () => {
    const columns = ['name', 'pid', 'online', 'synchronised_slave_pids'];
    const rows = JSON.parse(await control(nodes[0]!, 'list_queues', '--formatter=json', ...columns));
    return rows.find(({ name }: { name: string }) => name === queue);
  };
  await eventually(true, async () => {
    const { online, synchronised_slave_pids: mirrors } = await read();
    return online?.length === 3 || mirrors?.length === 2;
  });
  const { pid } = await read();
  return nodes.findIndex(({ nodeName }) => pid.includes(nodeName));
}

const isPoison = (body: string): boolean => body.endsWith('!');
const keyOf = (body: string): string => body.split(' ')[0]!;

for (const type of ['quorum', 'classic']) {
  test(`a ${type} queue keeps the order of each key, backs off, and dead-letters poison messages`, async (t) => {
    const [queue, dead] = [`jobs.${type}`, `dead.${type}`];
    const { 'ha-mode': _, ...withoutMirrors } = policy;
    const definition = { ...(type === 'quorum' ? withoutMirrors : policy), 'dead-letter-routing-key': dead };
    await control(nodes[0]!, 'set_policy', queue, `^${queue}$`, JSON.stringify(definition));
    const setUp = await clientOf(t, nodes[0]!);
    await setUp.channel.assertQueue(dead, { arguments: { 'x-queue-type': 'quorum' } });
    await setUp.channel.assertQueue(queue, { arguments: { 'x-queue-type': type } });
    const workers = python(t, 'pika_workers.py', [join(cluster.folder, 'ready.json'), queue]);
    const sent: string[] = [];
    const attempts: Attempt[] = [];
    const done = new Set<string>();
    const kills: { from: number; to: number }[] = [];
    const workUntil = async (isReached: () => boolean): Promise<void> => {
      while (!isReached()) {
        const attempt: Attempt = JSON.parse((await workers.nextLines(1))[0]!);
        attempts.push(attempt);
        if (!attempt.fails) done.add(attempt.body);
      }
    };

    for (let round = 0; round < ROUNDS; round++) {
      const index = await leaderWhenInSync(queue);
      const { channel } = await clientOf(t, nodes[(index + 1) % 3]!);
      for (const body of bodiesOf(round)) {
        channel.sendToQueue(queue, Buffer.from(body), { persistent: true, headers: { customer: keyOf(body) } });
        sent.push(body);
      }
      await channel.waitForConfirms();
      await workUntil(() => done.size >= (round + 0.3) * KEYS * PER_KEY);
      const from = Date.now();
      process.kill(nodes[index]!.pid, 'SIGKILL');
      kills.push({ from, to: Date.now() + ROUNDING_MS });
      await workUntil(() => sent.every((body) => isPoison(body) || done.has(body)));
      nodes[index] = await cluster.restarted(nodes[index]!);
    }

    await eventually(true, async () =>
      (await control(nodes[0]!, 'list_queues', 'name', 'messages')).includes(`${queue}\t0\n`),
    );
    const { channel } = await clientOf(t, nodes[0]!);
    const poison = sent.filter(isPoison);
    await eventually(true, async () => (await channel.checkQueue(dead)).messageCount >= poison.length);
    const letters = await take(channel, dead, (await channel.checkQueue(dead)).messageCount);
    assert.deepEqual(new Set(letters.map(([body]) => body)), new Set(poison));
    assert.ok(new Set(attempts.map(({ worker }) => worker)).size > 5, 'the workers share the work');

    attempts.sort((a, b) => a.began - b.began);
    const seen = new Set(attempts.map(({ body }) => body)); // the lines of a last poison message may be unread
    let retries = 0;
    for (let key = 0; key < KEYS; key++) {
      const own = attempts.filter(({ body }) => keyOf(body) === String(key));
      assert.deepEqual(
        own.map(({ body }) => body).filter((body, i, all) => body !== all[i - 1]),
        sent.filter((body) => keyOf(body) === String(key) && seen.has(body)),
      );
      for (const [i, next] of own.entries()) {
        const before = own[i - 1];
        if (before === undefined || kills.some(({ from, to }) => from <= next.began && to >= before.began)) continue;
        const delayMs = before.body === next.body ? Math.min(DELAY_MAX_MS, DELAY_MIN_MS * 2 ** before.count) : 0;
        const facts = JSON.stringify({ before, next, kills });
        assert.ok(next.began - before.ended >= delayMs - ROUNDING_MS, `too early: ${facts}`);
        if (delayMs > 0) retries++;
      }
    }
    assert.ok(retries > poison.length * 3, `only ${retries} retries`);
    assert.equal(Math.max(...attempts.map(({ count }) => count)), LIMIT);
  });
}
