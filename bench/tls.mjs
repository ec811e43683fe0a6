// Measures Warren and, if installed, RabbitMQ over TLS: the memory of an idle connection, then scenarios A and B.
// `node bench/tls.mjs`, after `npm run build`. Needs the program openssl. The exit code is 1 if a run failed.
import { brokerKinds } from './support/broker-node.mjs';
import { makeCertificate } from './support/certificate.mjs';
import { brokerCpu, deliveries, less } from './support/figures.mjs';
import { LoadGenerator } from './support/load.mjs';
import * as option from './support/option-table.mjs';
import { runSuite } from './support/suite.mjs';
import { Workshop } from './support/workshop.mjs';
import { steadyScenarios } from './table/scenarios.mjs';

/** It must run first, because new connections would reuse the memory of an earlier load. */
const idle = {
  key: 'idle',
  title: 'connections with a channel',
  rounds: 1,
  figures: [less('RSS per connection', 'KiB', 'rss_per_connection_kb')],
  run: ({ node, load, seconds }) =>
    load.run(node, ['--idle-connections', options.connections, '--idle-channel', '--duration', seconds]),
};
const scenarios = [idle, ...steadyScenarios];
const keys = scenarios.map(({ key }) => key);

const options = option.read('node bench/tls.mjs [options]', {
  only: option.someOf(keys, 'idle, or scenarios of table.mjs', 'idle,A,B'),
  rounds: option.rounds(3),
  seconds: option.seconds(3),
  connections: option.whole(4000, 'idle connections'),
  brokers: option.brokers(brokerKinds),
  load: option.generator,
});

const workshop = new Workshop();
const generator = new LoadGenerator(workshop, options.load);
// Over TLS, RabbitMQ buffers up to 100 MB of input. Consuming that after a run can take minutes on a slow machine.
const patientLoad = { run: (node, words) => generator.run(node, words, { withinMs: 600_000 }) };
const { certFile, keyFile } = makeCertificate(workshop);
await runSuite({
  options,
  scenarios: scenarios.filter(({ key }) => options.only.includes(key)),
  figures: [deliveries, brokerCpu],
  remark: `TLS 1.3, AES-256-GCM; load from ${generator.name}`,
  start,
  run: (node, scenario) => scenario.run({ node, load: patientLoad, seconds: options.seconds, scale: 1 }),
});

async function start(name) {
  const node = new brokerKinds[name](workshop);
  if (name === 'warren') node.settings = ['management.tcp.port = 0', 'prometheus.tcp.listener = none'];
  node.tlsPort = await node.startWithPort((port) => [
    `listeners.ssl.default = 127.0.0.1:${port}`,
    `ssl_options.certfile = ${certFile}`,
    `ssl_options.keyfile = ${keyFile}`,
    `ssl_options.cacertfile = ${certFile}`,
    'ssl_options.versions.1 = tlsv1.3',
    'ssl_options.ciphers.1 = TLS_AES_256_GCM_SHA384',
  ]);
  return node;
}
