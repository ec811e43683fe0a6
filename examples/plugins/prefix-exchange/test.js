// Tests the plugin on a broker inside this process.
import assert from 'node:assert/strict';
import { connect } from 'amqplib';
import { startNode } from 'warren-mq';
import plugin from './index.js';

const broker = await startNode({ plugins: [plugin], log: 'warn' });
const connection = await connect(`amqp://127.0.0.1:${broker.ports.amqp}`);
const channel = await connection.createConfirmChannel();
await channel.assertExchange('calls', 'x-prefix');
for (const key of ['+4', '+44']) await channel.bindQueue((await channel.assertQueue(key)).queue, 'calls', key);
channel.publish('calls', '+4420', Buffer.from('London'));
await channel.waitForConfirms();
assert.deepEqual([await channel.get('+4'), String((await channel.get('+44')).content)], [false, 'London']);
await connection.close();
await broker.stop();
