/** Runs the programs of the tutorial in examples/amqplib. */
import { after } from 'node:test';
import { startBroker } from '../support/broker/broker.ts';
import { testTutorial } from './tutorial.ts';

const broker = await startBroker({ isOwn: true });
after(() => broker.stop());

testTutorial(broker, { name: 'amqplib', interpreter: process.execPath, extension: 'mjs' });
