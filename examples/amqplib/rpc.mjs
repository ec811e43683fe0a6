// Remote procedure call: the server answers each request with its text in capital letters.
//
//   node rpc.mjs serve
//   node rpc.mjs call TEXT
import { randomUUID } from 'node:crypto';
import { connect } from 'amqplib';

const [role, text] = process.argv.slice(2);
const connection = await connect(process.env.AMQP_URL ?? 'amqp://localhost');
const channel = await connection.createChannel();
await channel.assertQueue('capitals', { durable: true });

if (role === 'call') {
  const { queue } = await channel.assertQueue('', { exclusive: true });
  const correlationId = randomUUID();
  const onReply = async (reply) => {
    if (reply.properties.correlationId !== correlationId) return;
    console.log(reply.content.toString());
    await connection.close();
  };
  await channel.consume(queue, onReply, { noAck: true });
  channel.sendToQueue('capitals', Buffer.from(text), { replyTo: queue, correlationId });
} else {
  await channel.prefetch(1);
  console.log('waiting');
  await channel.consume('capitals', (request) => {
    const { replyTo, correlationId } = request.properties;
    channel.sendToQueue(replyTo, Buffer.from(request.content.toString().toUpperCase()), { correlationId });
    channel.ack(request);
  });
}
