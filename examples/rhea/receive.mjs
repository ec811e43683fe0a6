// Receives messages over AMQP 1.0 from the queue `hello`, which must exist.
//
//   node receive.mjs
import rhea from 'rhea';

const url = new URL(process.env.AMQP_URL ?? 'amqp://localhost');
const connection = rhea.connect({
  host: url.hostname,
  port: url.port || 5672,
  username: decodeURIComponent(url.username) || 'guest',
  password: decodeURIComponent(url.password) || 'guest',
});

const receiver = connection.open_receiver({ source: '/queues/hello', credit_window: 100, autoaccept: false });
receiver.on('message', ({ message, delivery }) => {
  console.log(String(message.body?.content ?? message.body));
  delivery.accept();
});
