/** pika as Debian packages it: the programs of the tutorial in examples/pika, and the extensions that they leave out. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, type TestContext, test } from 'node:test';
import { testTutorial } from '../clients/tutorial.ts';
import { startBroker } from '../support/broker/broker.ts';
import { repositoryRoot } from '../support/repository-root.ts';
import { Program, PYTHON, python } from './program.ts';

const broker = await startBroker({ isOwn: true });
after(() => broker.stop());

testTutorial(broker, { name: 'pika', interpreter: PYTHON, extension: 'py' });

test('pika: confirms, a returned message and direct reply-to', async (t) => {
  assert.deepEqual(await python(t, 'pika_check.py', [String(broker.address.port)]).finish(), [
    'returned: 1',
    'confirmed: 100',
    'reply: pong',
  ]);
});

/** Runs the Python blocks of a page of the manual as one program. */
function programOf(t: TestContext, page: string): { code: string; program: Program } {
  const text = readFileSync(join(repositoryRoot, 'docs', page), 'utf8');
  const code = [...text.matchAll(/```python\n(.*?)```/gs)].map(([, block]) => block).join('');
  const local = code.replace('"localhost"', `"127.0.0.1", ${broker.address.port}`);
  return { code, program: new Program(t, PYTHON, ['-c', local]) };
}

test('pika: the program of the guide to streams replays from an offset and from a time', async (t) => {
  const { code, program } = programOf(t, 'getting-started/streams.md');
  const promised = [...code.matchAll(/^read\(.*# (.*)$/gm)].flatMap(([, lines]) => lines!.split(', '));
  assert.equal(promised.length, 6);
  assert.deepEqual(await program.finish(), promised);
});

for (const page of ['getting-started/queues.md', 'getting-started/dead-letters.md', 'protocols/amqp-0-9-1.md']) {
  test(`pika: the program of ${page} prints what its comments say`, async (t) => {
    const { code, program } = programOf(t, page);
    const promised = [...code.matchAll(/# prints: (.*)$/gm)].map(([, line]) => line);
    assert.ok(promised.length >= 2, `${promised.length} lines`);
    assert.deepEqual(await program.finish(), promised);
  });
}

test('pika: delayed messages with the declarations of MassTransit and Spring AMQP', {
  skip: process.env['WARREN_ORACLE'] === '1',
}, async (t) => {
  assert.deepEqual(await python(t, 'pika_delayed.py', [String(broker.address.port)]).finish(), [
    'orders_delay: x-delay -200, early: False',
    'spring: x-delay -300, early: False',
    'spring: x-delay -300, early: False',
  ]);
});
