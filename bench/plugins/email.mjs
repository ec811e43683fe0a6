// Measures mails that a single node receives into a durable queue. `node bench/plugins/email.mjs`, after
// `npm run build`. The exit code is 1 if a mail is refused, or if the queue does not have the accepted ones.
import { promisify } from 'node:util';
import { connect } from 'amqplib';
import SMTPConnection from 'nodemailer/lib/smtp-connection';
import { processorTime } from '../hardness/children.mjs';
import { WarrenNode } from '../support/broker-node.mjs';
import { describeMachine, markdownTable, number } from '../support/figures.mjs';
import * as option from '../support/option-table.mjs';
import { findFreePort, waitUntilListening } from '../support/serving.mjs';
import { Workshop } from '../support/workshop.mjs';

const options = option.read('node bench/plugins/email.mjs [options]', {
  seconds: option.seconds(10, 'seconds for each row'),
  connections: option.whole(16, 'parallel clients'),
  size: option.whole(4000, 'bytes of a mail'),
});
const mail = Buffer.from('Subject: bench\r\n\r\n'.padEnd(options.size, `${'x'.repeat(76)}\r\n`));
const scenarios = { 'connections stay open': Infinity, 'a connection and a login for each mail': 1 };

const workshop = new Workshop();
try {
  const node = new WarrenNode(workshop);
  const port = await findFreePort();
  node.settings = [
    `plugins.rabbitmq_email.listeners.tcp.default=127.0.0.1:${port}`,
    'plugins.rabbitmq_email.email_domains.example.com=amq.topic',
    'management.tcp.listener=none',
    'prometheus.tcp.listener=none',
  ];
  await node.start();
  await waitUntilListening(port);
  const model = await connect(`amqp://127.0.0.1:${node.port}`);
  const channel = await model.createChannel();
  await channel.assertQueue('bench');
  await channel.bindQueue('bench', 'amq.topic', '#');
  const rows = [];
  for (const [title, mailsMax] of Object.entries(scenarios)) {
    const [startMs, before] = [performance.now(), processorTime(node.pid).ran];
    const run = { port, mailsMax, endMs: startMs + options.seconds * 1000, count: 0 };
    await Promise.all(Array.from({ length: options.connections }, () => send(run)));
    const processorUs = ((processorTime(node.pid).ran - before) * 1e6) / run.count;
    rows.push([title, number((run.count * 1000) / (performance.now() - startMs)), number(processorUs)]);
    const { messageCount } = await channel.purgeQueue('bench');
    if (messageCount !== run.count) throw new Error(`${run.count} mails were accepted, but ${messageCount} arrived`);
  }
  await model.close();
  await node.discard();
  console.log(`${describeMachine()}; ${options.connections} clients, ${options.size} B.\n`);
  console.log(markdownTable(['', 'mails/s', 'event loop, us per mail'], rows));
} finally {
  workshop.close();
}

async function send(run) {
  while (performance.now() < run.endMs) {
    const client = new SMTPConnection({ host: '127.0.0.1', port: run.port });
    const call = (method, ...values) => promisify(client[method]).apply(client, values);
    await call('connect');
    await call('login', { user: 'guest', pass: 'guest' });
    for (let sent = 0; sent < run.mailsMax && performance.now() < run.endMs; sent++) {
      await call('send', { from: 'a@example.org', to: 'b@example.com' }, mail);
      run.count++;
    }
    client.close();
  }
}
