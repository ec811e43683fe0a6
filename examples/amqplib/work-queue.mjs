// Work queue: each task goes to one worker. A task is the number of seconds that it takes.
//
//   node work-queue.mjs receive
//   node work-queue.mjs send SECONDS...
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from 'amqplib';

const [role, ...tasks] = process.argv.slice(2);
const connection = await connect(process.env.AMQP_URL ?? 'amqp://localhost');
const channel = await connection.createConfirmChannel();
await channel.assertQueue('tasks', { durable: true });

if (role === 'send') {
  for (const task of tasks) channel.sendToQueue('tasks', Buffer.from(task), { persistent: true });
  await channel.waitForConfirms();
  await connection.close();
} else {
  await channel.prefetch(1);
  console.log('waiting');
  await channel.consume('tasks', async (message) => {
    const seconds = Number(message.content.toString());
    console.log(`working for ${seconds} s`);
    await sleep(seconds * 1000);
    console.log('done');
    channel.ack(message);
  });
}
