/** Follows the first steps of docs/protocols/amqp-1.0.md with the programs in examples/rhea and examples/pika. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { startApiNode } from '../plugins/management/support/api.ts';
import { repositoryRoot } from '../support/repository-root.ts';
import { eventually } from '../support/wait-for.ts';
import { Program, PYTHON } from './program.ts';

test('pika receives the message of rhea, and rhea the message of pika', async (t) => {
  const { api, amqpUrl } = await startApiNode(t);
  const run = (interpreter: string, example: string, ...words: string[]) =>
    new Program(t, interpreter, [join(repositoryRoot, 'examples', example), ...words], {
      environment: { AMQP_URL: amqpUrl, PYTHONUNBUFFERED: '1' },
    });
  const counts = () => api.ok('GET', '/api/queues/%2F/hello?columns=messages,consumers');

  const pika = run(PYTHON, 'pika/hello.py', 'receive');
  assert.deepEqual(await pika.nextLines(1), ['waiting']);
  assert.deepEqual(await run(process.execPath, 'rhea/send.mjs', 'Hello World!').finish(), ['accepted']);
  assert.deepEqual(await pika.nextLines(1), ['Hello World!']);
  await eventually({ messages: 0, consumers: 1 }, counts);
  pika.stop();
  await eventually({ messages: 0, consumers: 0 }, counts);

  await run(PYTHON, 'pika/hello.py', 'send', 'Hello back!').finish();
  assert.deepEqual(await run(process.execPath, 'rhea/receive.mjs').nextLines(1), ['Hello back!']);
  await eventually({ messages: 0, consumers: 1 }, counts);
});
