// Sends jobs to a queue and processes them, up to ten at a time. It knows nothing about retries, groups or limits:
// policies add them. The part of a job's name before `-` is its customer. The job `flaky` fails twice.
//
//   node jobs.mjs QUEUE JOB...
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from 'amqplib';

const [queue, ...jobs] = process.argv.slice(2);
const connection = await connect(process.env.AMQP_URL ?? 'amqp://localhost', { noDelay: true });
const channel = await connection.createConfirmChannel();
await channel.assertQueue(queue, { durable: true });

const refused = [];
for (const job of jobs) {
  const headers = { customer: job.split('-')[0], 'x-deduplication-header': job };
  channel.sendToQueue(queue, Buffer.from(job), { persistent: true, headers });
  await channel.waitForConfirms().catch(() => refused.push(job));
}

const startMs = performance.now();
const report = (text) => console.log(`${Math.round(performance.now() - startMs)} ms: ${text}`);
for (const job of refused) report(`refused ${job}`);
let failures = 2;
let remaining = jobs.length - refused.length;

await channel.prefetch(10);
await channel.consume(queue, async (message) => {
  const job = message.content.toString();
  report(`start ${job}`);
  await sleep(100);
  if (job === 'flaky' && failures-- > 0) {
    report(`failed ${job}`);
    return channel.nack(message);
  }
  report(`done ${job}`);
  channel.ack(message);
  if (--remaining > 0) return;
  await channel.close();
  await connection.close();
});
