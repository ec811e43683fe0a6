// Routing: a direct exchange copies a message to the subscribers of its routing key.
//
//   node routing.mjs receive KEY...
//   node routing.mjs send KEY TEXT
import { connect } from 'amqplib';

const [role, ...words] = process.argv.slice(2);
const connection = await connect(process.env.AMQP_URL ?? 'amqp://localhost');
const channel = await connection.createConfirmChannel();
await channel.assertExchange('parcels', 'direct', { durable: true });

if (role === 'send') {
  const [key, text] = words;
  channel.publish('parcels', key, Buffer.from(text));
  await channel.waitForConfirms();
  await connection.close();
} else {
  const { queue } = await channel.assertQueue('', { exclusive: true });
  for (const key of words) await channel.bindQueue(queue, 'parcels', key);
  console.log('waiting');
  await channel.consume(queue, ({ fields, content }) => console.log(`${fields.routingKey}: ${content}`), {
    noAck: true,
  });
}
