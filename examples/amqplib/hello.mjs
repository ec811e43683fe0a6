// Hello world: one queue between a sender and a receiver.
//
//   node hello.mjs receive
//   node hello.mjs send TEXT
import { connect } from 'amqplib';

const [role, text] = process.argv.slice(2);
const connection = await connect(process.env.AMQP_URL ?? 'amqp://localhost');
const channel = await connection.createConfirmChannel();
await channel.assertQueue('hello', { durable: true });

if (role === 'send') {
  channel.sendToQueue('hello', Buffer.from(text), { persistent: true });
  await channel.waitForConfirms();
  await connection.close();
} else {
  console.log('waiting');
  await channel.consume('hello', (message) => {
    console.log(message.content.toString());
    channel.ack(message);
  });
}
