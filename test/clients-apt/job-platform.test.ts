/** Runs the recipe for a job platform of docs/getting-started/work-queues.md on three real nodes, and kills its leader. */
import assert from 'node:assert/strict';
import { cpSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { codeOf, commandsOf } from '../clients/work-queues-page.ts';
import { clientOf, control, LocalCluster, type LocalNode } from '../clustered/support/local-cluster.ts';
import { repositoryRoot } from '../support/repository-root.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';
import { eventually } from '../support/wait-for.ts';
import { Program, PYTHON } from './program.ts';
import { celery } from './support/recipe.ts';

const TITLE = 'A job platform';
const DELAY_SECONDS = 5;

test('the job platform finishes running, waiting, failing and scheduled jobs although its leader is killed', async (t) => {
  const cluster = new LocalCluster(t);
  const nodes = await cluster.start();
  const [first, , last] = nodes as readonly [LocalNode, LocalNode, LocalNode];
  await (await clientOf(t, first)).channel.assertQueue('dead');
  for (const command of commandsOf(TITLE)) await control(last, ...command);
  const json = async (...words: string[]) => JSON.parse(await control(last, ...words, '--formatter', 'json'));

  const folder = temporaryFolder('job-platform');
  cpSync(join(repositoryRoot, 'test/clients-apt/frameworks/mail.py'), join(folder, 'mail.py'));
  celery.install(
    folder,
    codeOf(TITLE).replace(/node(\d)/g, (_, n) => `127.0.0.1:${nodes[n - 1]!.ports.amqp}`),
  );
  const start = ([program, ...words]: readonly string[]) =>
    new Program(t, program!, words, { environment: { PYTHONPATH: folder } });
  const submit = async (job: string, seconds = 0): Promise<string> => {
    const call = `import tasks; print(tasks.submit("${job}", "${job.split('-')[0]}", ${seconds}))`;
    return (await start([PYTHON, '-c', call]).finish())[0]!;
  };
  const starts = new Map<string, number>();
  const worker = start(celery.worker(folder, ''));
  const readUntil = async (...events: string[]): Promise<void> => {
    while (!events.every((event) => starts.has(event))) {
      const [line] = await worker.nextLines(1);
      if (line!.startsWith('{"event"')) starts.getOrInsert(JSON.parse(line!).event, JSON.parse(line!).atMs);
    }
  };

  const id = await submit('anna-held');
  await readUntil('start anna-held');
  assert.match(await control(last, 'peek_messages', 'celery', '--correlation-id', id), /anna-held/);
  await control(last, 'pause_message_group', 'celery', 'ben');
  const imported = Array.from({ length: 20 }, (_, i) => `ben-${i}`);
  await start(celery.submitter(folder, [...imported, 'ben-flaky', 'ben-broken'])).finish();
  await submit('carl-month', 30 * 86_400);
  const dueMs = Date.now() + 1000 * DELAY_SECONDS;
  await submit('carl-soon', DELAY_SECONDS);

  await cluster.end(first, 'SIGKILL');
  writeFileSync(join(folder, 'released'), '');
  await readUntil('done anna-held', 'done carl-soon');
  assert.ok(starts.get('start carl-soon')! >= dueMs);
  assert.ok(![...starts.keys()].some((event) => event.includes('ben')), 'a paused customer has run');
  await control(last, 'resume_message_group', 'celery', 'ben');
  await readUntil(...imported.map((job) => `done ${job}`), 'done ben-flaky');
  const counts = async () => {
    const rows: Record<string, unknown>[] = await json('list_queues', 'name', 'messages', 'messages_delayed');
    return ['celery', 'dead'].map((queue) => rows.find(({ name }) => name === queue));
  };
  await eventually(
    [
      { name: 'celery', messages: 1, messages_delayed: 1 },
      { name: 'dead', messages: 1, messages_delayed: 0 },
    ],
    counts,
  );
  assert.match(await control(last, 'peek_messages', 'dead'), /ben-broken/);
  assert.match(await control(last, 'peek_messages', 'celery'), /carl-month/);
});
