// Sends one message over AMQP 1.0 to the queue `hello`, which must exist.
//
//   node send.mjs TEXT
import rhea from 'rhea';

const url = new URL(process.env.AMQP_URL ?? 'amqp://localhost');
const connection = rhea.connect({
  host: url.hostname,
  port: url.port || 5672,
  username: decodeURIComponent(url.username) || 'guest',
  password: decodeURIComponent(url.password) || 'guest',
});

const sender = connection.open_sender('/queues/hello');
sender.once('sendable', () => {
  sender.send({ durable: true, body: rhea.message.data_section(Buffer.from(process.argv[2])) });
});
for (const outcome of ['accepted', 'released', 'rejected']) {
  sender.on(outcome, () => {
    console.log(outcome);
    connection.close();
  });
}
