// Measures delayed messages. One node: the rate of confirmed publishes, and memory and restart time with all of them
// waiting. Three idle nodes: the time from the end of the delay to the consumer.
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from 'amqplib';
import { WarrenNode } from '../support/broker-node.mjs';
import { clusterKinds } from '../support/clusters.mjs';
import { markdownTable, number } from '../support/figures.mjs';
import * as option from '../support/option-table.mjs';
import { findFreePort } from '../support/serving.mjs';
import { Workshop } from '../support/workshop.mjs';

const options = option.read('node bench/plugins/delayed.mjs [options]', {
  count: option.whole(10_000_000, 'waiting messages'),
  samples: option.whole(2000, 'messages whose lateness is measured'),
});
const dayMs = 86_400_000;
const unconfirmedMax = 2000;
const workshop = new Workshop();
try {
  const rows = [...(await backlog(options.count)), await lateness(options.samples)];
  console.log(markdownTable(['delayed messages', 'result'], rows));
} finally {
  workshop.close();
}

async function open(port) {
  const model = await connect(`amqp://127.0.0.1:${port}`, { noDelay: true });
  const channel = await model.createConfirmChannel();
  await channel.assertExchange('later', 'x-delayed-message', { arguments: { 'x-delayed-type': 'fanout' } });
  const send = (body, delayMs, done) =>
    channel.publish('later', '', body, { persistent: true, headers: { 'x-delay': delayMs } }, done);
  return { model, channel, send };
}

async function backlog(count) {
  const node = new WarrenNode(workshop);
  const apiPort = await findFreePort();
  node.settings = [`management.tcp.port=${apiPort}`];
  await node.start();
  const { model, send } = await open(node.port);
  const before = node.memory();
  const added = () =>
    ['rssKib', 'anonKib'].map((key) => `${number((node.memory()[key] - before[key]) / 1024)} MB`).join(', ');
  const startMs = performance.now();
  await fill(send, count);
  const rows = [['accepted with confirms, 100 bytes', `${number((count * 1000) / (performance.now() - startMs))}/s`]];
  await model.close();
  rows.push([`added RSS and RssAnon with ${number(count)} waiting`, added()]);
  await node.stop();
  rows.push(['restart', `${number(await node.start())} ms`]);
  const url = `http://127.0.0.1:${apiPort}/api/operations/count_delayed_messages/%2F?exchange=later`;
  await sleep(1000);
  rows.push(['added RSS and RssAnon after the restart', added()]);
  const answer = await (await fetch(url, { headers: { authorization: `Basic ${btoa('guest:guest')}` } })).json();
  if (answer.messages_delayed !== count) throw new Error(`expected ${count} messages: ${JSON.stringify(answer)}`);
  await node.discard();
  return rows;
}

function fill(send, count) {
  const body = Buffer.alloc(100);
  let [sent, confirmed] = [0, 0];
  return new Promise((resolve, reject) => {
    const onConfirm = (error) => {
      if (error) reject(error);
      else if (++confirmed === count) resolve();
      else more();
    };
    const more = () => {
      for (; sent < Math.min(count, confirmed + unconfirmedMax); sent++) send(body, dayMs, onConfirm);
    };
    more();
  });
}

/** Publishes 100 messages per second, with delays from 0.5 to 10 s. */
async function lateness(count) {
  const cluster = new clusterKinds.warren(workshop, 3);
  await cluster.start();
  while (String(await cluster.control(0, 'list_feature_flags', 'state')).includes('disabled')) await sleep(100);
  const [publisher, { model, channel }] = [await open(cluster.ports[0]), await open(cluster.ports[1])];
  await channel.assertQueue('due', { arguments: { 'x-queue-type': 'quorum' } });
  await channel.bindQueue('due', 'later', '');
  const times = [];
  await channel.consume('due', ({ content }) => times.push(performance.now() - Number(content)), { noAck: true });
  for (let i = 0; i < count; i++) {
    const delayMs = 500 + ((i * 7919) % 9500);
    publisher.send(Buffer.from(String(performance.now() + delayMs)), delayMs);
    await sleep(10);
  }
  for (let waitedMs = 0; times.length < count && waitedMs < 11_000; waitedMs += 100) await sleep(100);
  if (times.length !== count) throw new Error(`${times.length} of ${count} messages have arrived`);
  await Promise.all([publisher.model.close(), model.close()]);
  await cluster.discard();
  times.sort((a, b) => a - b);
  const figures = [0, 0.5, 0.99].map((share) => `${number(times[Math.floor(count * share)])} ms`);
  return ['lateness on three nodes: minimum, median, p99', figures.join(', ')];
}
