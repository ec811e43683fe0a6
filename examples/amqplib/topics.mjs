// Topics: a topic exchange matches routing keys with patterns. * is one word, # any number of words.
//
//   node topics.mjs receive PATTERN...
//   node topics.mjs send KEY TEXT
import { connect } from 'amqplib';

const [role, ...words] = process.argv.slice(2);
const connection = await connect(process.env.AMQP_URL ?? 'amqp://localhost');
const channel = await connection.createConfirmChannel();
await channel.assertExchange('sensors', 'topic', { durable: true });

if (role === 'send') {
  const [key, text] = words;
  channel.publish('sensors', key, Buffer.from(text));
  await channel.waitForConfirms();
  await connection.close();
} else {
  const { queue } = await channel.assertQueue('', { exclusive: true });
  for (const pattern of words) await channel.bindQueue(queue, 'sensors', pattern);
  console.log('waiting');
  await channel.consume(queue, ({ fields, content }) => console.log(`${fields.routingKey}: ${content}`), {
    noAck: true,
  });
}
