// Measures the cost of Prometheus scrapes and of OpenTelemetry spans, after `npm run build`. Prints two Markdown tables.
// The broker runs in a child process of this script, which reports its processor time and the longest delay of its
// event loop.
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { connect } from 'amqplib';
import { declareQueues } from './support/declarer.mjs';
import { describeMachine, markdownTable, median, number } from './support/figures.mjs';
import * as option from './support/option-table.mjs';

const options = option.read('node bench/metrics.mjs [options]', {
  queues: option.whole(10_000, 'queues on the node that is scraped'),
  messages: option.whole(100_000, 'messages of each measurement of spans'),
  serve: option.text('JSON', 'runs the broker with these settings; the script passes it to its child process'),
});
const [scrapeRuns, messagesInFlight] = [7, 500];

if (options.serve !== undefined) await serve(JSON.parse(options.serve));
else console.log(`${describeMachine()}\n\n${await measureScrapes()}\n\n${await measureSpans()}`);

/**
 * Runs the child process. It answers each message from the parent with the broker's cost since the previous message.
 */
async function serve(config) {
  const { startNode } = await import('../dist/lib/index.js');
  const node = await startNode({
    config: { 'prometheus.tcp.listener': '127.0.0.1:0', ...config },
    plugins: ['rabbitmq_prometheus'],
  });
  const delay = monitorEventLoopDelay({ resolution: 1 });
  delay.enable();
  let usage = process.cpuUsage();
  process.on('message', () => {
    const { user, system } = process.cpuUsage(usage);
    const cost = { cpuMs: (user + system) / 1000, delayMs: delay.max / 1e6 };
    usage = process.cpuUsage();
    delay.reset();
    setTimeout(() => process.send(cost), 5); // the monitor skips its first interval after a reset
  });
  process.on('disconnect', () => process.exit(0));
  process.send(node.ports);
}

async function startBroker(config) {
  const child = fork(new URL(import.meta.url), ['--serve', JSON.stringify(config)]);
  const [ports] = await once(child, 'message');
  return {
    ports,
    cost: async () => {
      child.send('cost');
      return (await once(child, 'message'))[0];
    },
    scrape: async (path) => (await fetch(`http://127.0.0.1:${ports.prometheus}${path}`)).text(),
    stop: () => child.disconnect(),
  };
}

async function measureScrapes() {
  const broker = await startBroker({});
  await declareQueues(broker.ports.amqp, { prefix: 'queue', count: options.queues, isDurable: true });
  const rows = [];
  for (const path of ['/metrics', '/metrics/detailed?family=queue_coarse_metrics', '/metrics/per-object']) {
    const { length } = await broker.scrape(path);
    await broker.cost();
    const runs = [];
    for (let i = 0; i < scrapeRuns; i++) {
      const startMs = performance.now();
      await broker.scrape(path);
      runs.push({ ms: performance.now() - startMs, ...(await broker.cost()) });
    }
    const medians = ['ms', 'cpuMs', 'delayMs'].map((key) => median(runs.map((run) => run[key])));
    rows.push([path, ...[length / 1000, ...medians].map(number)]);
  }
  broker.stop();
  return markdownTable([`${options.queues} queues, medians`, 'kB', 'ms', 'CPU ms', 'longest stall, ms'], rows);
}

async function measureSpans() {
  const collector = createServer((request, response) => request.resume().on('end', () => response.end('{}')));
  await once(collector.listen(0, '127.0.0.1'), 'listening');
  const config = { 'warren.otel.endpoint': `http://127.0.0.1:${collector.address().port}` };
  const rows = [
    ['off', ...(await measureMessages({}, '01'))],
    ['on, no message sampled', ...(await measureMessages(config, '00'))],
    ['on, every message sampled', ...(await measureMessages(config, '01'))],
  ];
  collector.close().closeAllConnections();
  return markdownTable(['spans', 'broker CPU per message, µs', 'dropped spans'], rows);
}

async function measureMessages(config, flags) {
  const broker = await startBroker(config);
  const model = await connect(`amqp://127.0.0.1:${broker.ports.amqp}`, { noDelay: true });
  const channel = await model.createConfirmChannel();
  await channel.assertQueue('spans');
  await channel.consume('spans', () => {}, { noAck: true });
  const headers = { traceparent: `00-${'1'.repeat(32)}-${'2'.repeat(16)}-${flags}` };
  const [count, body] = [options.messages, Buffer.alloc(100)];
  const run = async () => {
    for (let sent = 1; sent <= count; sent++) {
      channel.sendToQueue('spans', body, { headers });
      if (sent % messagesInFlight === 0 || sent === count) await channel.waitForConfirms();
    }
    return broker.cost();
  };
  await run(); // warm-up
  const { cpuMs } = await run();
  const dropped = /^warren_spans_dropped_total (\d+)/m.exec(await broker.scrape('/metrics'))?.[1] ?? '0';
  await model.close();
  broker.stop();
  return [number((cpuMs * 1000) / count), dropped];
}
