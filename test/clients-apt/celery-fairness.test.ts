/** Celery uses a global prefetch by default. Its workers must neither starve a queue nor hoard jobs. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, type TestContext, test } from 'node:test';
import { connect } from 'amqplib';
import { control, LocalCluster, PATIENT_CLUSTER } from '../clustered/support/local-cluster.ts';
import { startBroker } from '../support/broker/broker.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';
import { eventually } from '../support/wait-for.ts';
import { python } from './program.ts';

const JOBS = 100;
const PREFETCH = 4;
/** A worker acknowledges a job when it begins it. */
const TAKEN = PREFETCH + 1;

const single = await startBroker();
after(() => single.stop());
const nodes = await new LocalCluster({ after }).start(...PATIENT_CLUSTER);
await eventually(true, async () => /shared_prefetch\tenabled/.test(await control(nodes[0]!, 'list_feature_flags')));
const alone = single.address.port;
const [a = 0, b = 0, c = 0] = nodes.map(({ ports }) => ports.amqp);

/** The node that gets the first job leads the queue. */
function send(t: TestContext, port: number, queue: string, count: number): Promise<unknown> {
  return python(t, 'celery_fairness.py', [String(port), 'send', queue, String(count)]).finish();
}

/** Starts a worker, which stays in its first job until `proceed` is called. */
async function startWorker(t: TestContext, port: number, queues: string) {
  const gate = join(temporaryFolder('celery'), 'gate');
  const proceed = (): void => writeFileSync(gate, '');
  // A warm shutdown also ends the worker's child process.
  t.after(async () => {
    proceed();
    program.signal('SIGTERM');
    await program.finish();
  });
  const program = python(t, 'celery_fairness.py', [String(port), 'work', queues, gate]);
  await program.nextLines(1);
  return { proceed, nextJobs: (count: number) => program.nextLines(count) };
}

async function expectReady(port: number, queue: string, count: number): Promise<void> {
  const connection = await connect({ hostname: '127.0.0.1', port });
  try {
    const channel = await connection.createChannel();
    await eventually(count, async () => (await channel.checkQueue(queue)).messageCount);
  } finally {
    await connection.close();
  }
}

for (const [where, workerPort, reportsPort, mailPort] of [
  ['one node', alone, alone, alone],
  ['mail on another node', a, a, b],
  ['both on other nodes', a, b, c],
] as const) {
  test(`mails take turns with a backlog of reports: ${where}`, async (t) => {
    const [reports, mail] = [`reports-${mailPort}`, `mail-${mailPort}`];
    await send(t, reportsPort, reports, JOBS);
    const connection = await connect({ hostname: '127.0.0.1', port: mailPort });
    await (await connection.createChannel()).assertQueue(mail);
    await connection.close();
    const worker = await startWorker(t, workerPort, `${reports},${mail}`);
    await expectReady(workerPort, reports, JOBS - TAKEN);
    await send(t, mailPort, mail, 5);
    await expectReady(workerPort, mail, 5);
    worker.proceed();
    const jobs = await worker.nextJobs(JOBS - 1 + 5);
    // Strict turns give place 13. Reports that arrive sooner from their node may pass a mail.
    assert.ok(jobs.lastIndexOf(mail) < JOBS / 2, jobs.join(' '));
    assert.equal(jobs.filter((job) => job === mail).length, 5);
  });
}

for (const [where, firstPort, secondPort, queuePort] of [
  ['one node', alone, alone, alone],
  ['three nodes', a, b, c],
] as const) {
  test(`a busy worker leaves the other jobs to a second one: ${where}`, async (t) => {
    await send(t, queuePort, 'jobs', JOBS);
    const first = await startWorker(t, firstPort, 'jobs');
    await expectReady(queuePort, 'jobs', JOBS - TAKEN);
    const second = await startWorker(t, secondPort, 'jobs');
    await expectReady(queuePort, 'jobs', JOBS - 2 * TAKEN);
    second.proceed();
    await second.nextJobs(JOBS - TAKEN - 1);
    await expectReady(queuePort, 'jobs', 0);
    first.proceed();
    await first.nextJobs(PREFETCH);
  });
}
