/**
 * Runs the commands of docs/getting-started/work-queues.md as a reader does. The tests check only the order of events
 * and lower bounds of times, so that a slow machine cannot fail them.
 */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { Program } from '../clients-apt/program.ts';
import { repositoryRoot } from '../support/repository-root.ts';
import { eventually } from '../support/wait-for.ts';
import { commandsOf, page, ROUNDING_MS, startForPage } from './work-queues-page.ts';

test('each policy with a delivery limit sends its dead letters to the queue of the introduction', () => {
  const policies = [...page.matchAll(/'(\{.*"delivery-limit".*\})'/g)].map(([, json]) => JSON.parse(json!));
  const targets = policies.map((policy) => `${policy['dead-letter-exchange']}/${policy['dead-letter-routing-key']}`);
  assert.deepEqual(new Set(targets), new Set(['/dead']));
});

test('the page on work queues', async (context) => {
  const { api, amqpUrl, control } = await startForPage(context);
  await api.ok('GET', '/api/queues/%2F/dead');
  const start = (t: TestContext, [file, ...words]: readonly string[]) =>
    new Program(t, process.execPath, [join(repositoryRoot, file!), ...words], { environment: { AMQP_URL: amqpUrl } });
  const run = async (t: TestContext, title: string) => {
    const [command, program] = commandsOf(title);
    await control(command!);
    const lines = (await start(t, program!).finish()).map((line) => line.split(' ms: '));
    const timesOf = (event: string) => lines.filter(([, text]) => text!.startsWith(event)).map(([ms]) => Number(ms));
    return { events: lines.map(([, text]) => text!), timesOf };
  };

  await context.test('a retry waits twice as long as the one before, and another job passes', async (t) => {
    const { events, timesOf } = await run(t, 'Retry with back-off');
    assert.deepEqual([events.slice(0, 2), events.at(-1)], [['start flaky', 'start welcome'], 'done flaky']);
    const waits = timesOf('failed flaky').map((ms, i) => timesOf('start flaky')[i + 1]! - ms + ROUNDING_MS);
    assert.ok(waits.length === 2 && waits[0]! >= 200 && waits[1]! >= 400, String(waits));
  });

  await context.test('the jobs of one customer run in order, and those of others meanwhile', async (t) => {
    const { events } = await run(t, 'Order per key');
    assert.deepEqual(
      events.filter((event) => event.startsWith('start')),
      ['start anna-1', 'start ben-1', 'start anna-2'],
    );
    assert.ok(events.indexOf('done anna-1') < events.indexOf('start anna-2'), String(events));
  });

  await context.test('a job is refused while another one with its key waits, and accepted afterwards', async (t) => {
    for (let round = 0; round < 2; round++) {
      const { events } = await run(t, 'One job per key');
      assert.deepEqual(events, ['refused page-7', 'start page-7', 'start page-8', 'done page-7', 'done page-8']);
    }
  });

  await context.test('a job waits beside a free consumer until its queue is resumed', async (t) => {
    const [pause, program, resume] = commandsOf('Pause and resume');
    await control(pause!);
    const worker = start(t, program!);
    await eventually({ state: 'paused', consumers: 1, messages_ready: 1 }, () =>
      api.ok('GET', '/api/queues/%2F/mail?columns=state,consumers,messages_ready'),
    );
    await control(resume!);
    assert.match((await worker.finish()).join(), /start invoice.*done invoice/);
  });

  await context.test('a rate spaces the jobs', async (t) => {
    const starts = (await run(t, 'Delivery rate')).timesOf('start');
    assert.ok(starts.length === 3 && starts.every((ms, i) => ms + ROUNDING_MS >= 200 * i), String(starts));
  });

  await context.test('max-unacked limits the jobs in progress', async (t) => {
    let running = 0;
    const { events } = await run(t, 'Limit of unacknowledged messages');
    const levels = events.map((event) => (event.startsWith('start') ? ++running : --running));
    assert.deepEqual([levels.length, Math.max(...levels)], [8, 2]);
  });
});
