// Measures STOMP on Warren, and on RabbitMQ if it is installed. Prints a Markdown table of medians. The exit code is 1
// if a run failed, or lost, repeated or reordered a message.
//
// The generator limits the rate if its processor use is near 100 %.
import { runLoad } from './stomp/load.mjs';
import { brokerKinds } from './support/broker-node.mjs';
import { generatorCpu, more } from './support/figures.mjs';
import * as option from './support/option-table.mjs';
import { findFreePort, waitUntilListening } from './support/serving.mjs';
import { runSuite } from './support/suite.mjs';
import { Workshop } from './support/workshop.mjs';

/**
 * With `prefetch`, each message gets its own ACK. `receipts` is the number of SEND frames that may be waiting for a
 * receipt.
 */
const scenarios = [
  { title: 'auto 64B', size: 64 },
  { title: 'auto 1024B', size: 1024 },
  { title: 'client-individual 64B, prefetch 1000', size: 64, prefetch: 1000 },
  {
    title: 'persistent 1024B, 1000 receipts, prefetch 1000',
    size: 1024,
    isPersistent: true,
    receipts: 1000,
    prefetch: 1000,
  },
  { title: 'topic 1-to-10 64B', size: 64, isTopic: true, subscribers: 10 },
  { title: 'WebSocket auto 64B', size: 64, isWebSocket: true },
];

const options = option.read('node bench/stomp.mjs [options]', {
  only: option.matching(scenarios, 'scenarios by name: auto 64B, client-individual, persistent, topic, WebSocket, ...'),
  brokers: option.brokers(brokerKinds),
  backlog: option.whole(2000, 'messages that the publisher may be ahead of the slowest subscriber'),
  rounds: option.rounds(3),
  warmup: option.warmup(1),
  seconds: option.seconds(3),
});
const workshop = new Workshop();
const figures = [more('received', '/s', 'rate'), generatorCpu((run) => run.busyShare)];
await runSuite({ options, scenarios: options.only, figures, start, run });

async function start(name) {
  const node = new brokerKinds[name](workshop);
  node.webSocketPort = await findFreePort();
  node.plugins = ['rabbitmq_stomp', 'rabbitmq_web_stomp'];
  node.settings = ['web_stomp.tcp.ip=127.0.0.1', `web_stomp.tcp.port=${node.webSocketPort}`];
  node.stompPort = await node.startWithPort((port) => [`stomp.listeners.tcp.default=127.0.0.1:${port}`]);
  await waitUntilListening(node.webSocketPort);
  return node;
}

function run({ stompPort, webSocketPort }, scenario) {
  const times = { warmupMs: options.warmup * 1000, measuredMs: options.seconds * 1000 };
  return runLoad({
    port: scenario.isWebSocket ? webSocketPort : stompPort,
    scenario,
    backlog: options.backlog,
    ...times,
  });
}
