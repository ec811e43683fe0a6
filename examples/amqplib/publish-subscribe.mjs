// Publish/subscribe: a fanout exchange copies each message to every subscriber.
//
//   node publish-subscribe.mjs receive
//   node publish-subscribe.mjs send TEXT
import { connect } from 'amqplib';

const [role, text] = process.argv.slice(2);
const connection = await connect(process.env.AMQP_URL ?? 'amqp://localhost');
const channel = await connection.createConfirmChannel();
await channel.assertExchange('news', 'fanout', { durable: true });

if (role === 'send') {
  channel.publish('news', '', Buffer.from(text));
  await channel.waitForConfirms();
  await connection.close();
} else {
  const { queue } = await channel.assertQueue('', { exclusive: true });
  await channel.bindQueue(queue, 'news', '');
  console.log('waiting');
  await channel.consume(queue, (message) => console.log(message.content.toString()), { noAck: true });
}
