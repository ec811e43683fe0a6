// Measures the exchanges with state on one node: persistent messages of 100 bytes, from the publish to the consumer.
import { connect } from 'amqplib';
import { WarrenNode } from '../support/broker-node.mjs';
import { number } from '../support/figures.mjs';
import { exitWithUsage } from '../support/options.mjs';
import { Workshop } from '../support/workshop.mjs';

const WINDOW = 2000;
const KEYS = 10_000;
const count = Number(process.argv[2] ?? 200_000);
if (!Number.isInteger(count) || count < 1) exitWithUsage('usage: node bench/plugins/stateful.mjs [MESSAGES]');

const workshop = new Workshop();
try {
  const node = new WarrenNode(workshop);
  await node.start();
  const model = await connect(`amqp://127.0.0.1:${node.port}`, { noDelay: true });
  for (const type of ['x-message-deduplication', 'x-recent-history', 'x-lvc']) {
    console.log(`| ${type} | ${number(await measure(await model.createConfirmChannel(), type))} messages/s |`);
  }
  await model.close();
  await node.discard();
} finally {
  await workshop.close();
}

/** Each message has a new deduplication key, and replaces one of 10,000 last values. The queue is bound to 100 of these. */
async function measure(channel, type) {
  await channel.assertExchange(type, type, { arguments: { 'x-cache-size': KEYS } });
  await channel.assertQueue(type);
  for (let key = 0; key < (type === 'x-lvc' ? 100 : 1); key++) await channel.bindQueue(type, type, `${key}`);
  const last = new Promise((resolve) =>
    channel.consume(type, ({ content }) => content.length === 0 && resolve(), { noAck: true }),
  );
  const body = Buffer.alloc(100);
  const startMs = performance.now();
  for (let index = 1; index < count; index++) {
    channel.publish(type, `${index % KEYS}`, body, { persistent: true, headers: { 'x-deduplication-header': index } });
    if (index % WINDOW === 0) await channel.waitForConfirms();
  }
  channel.publish(type, '0', Buffer.alloc(0));
  await last;
  return (count * 1000) / (performance.now() - startMs);
}
