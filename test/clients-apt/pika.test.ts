/** pika as Debian packages it: the programs of the tutorial in examples/pika, and the extensions that they leave out. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { testTutorial } from '../clients/tutorial.ts';
import { startBroker } from '../support/broker/broker.ts';
import { PYTHON, python } from './program.ts';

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

test('pika: delayed messages with the declarations of MassTransit and Spring AMQP', {
  skip: process.env['WARREN_ORACLE'] === '1',
}, async (t) => {
  assert.deepEqual(await python(t, 'pika_delayed.py', [String(broker.address.port)]).finish(), [
    'orders_delay: x-delay -200, early: False',
    'spring: x-delay -300, early: False',
    'spring: x-delay -300, early: False',
  ]);
});
