// Measures Warren and, if installed, RabbitMQ over TLS: the memory of an idle connection, then scenarios A and B in
// alternating rounds. `node bench/tls.mjs`, after `npm run build`. Needs the program openssl.
import { brokerKinds } from './support/broker-node.mjs';
import { makeCertificate } from './support/certificate.mjs';
import { describeMachine, markdownTable, median, number } from './support/figures.mjs';
import { LoadGenerator } from './support/load.mjs';
import { exitWithUsage, readOptions } from './support/options.mjs';
import { findFreePort, waitUntilListening } from './support/serving.mjs';
import { Workshop } from './support/workshop.mjs';
import { steadyScenarios } from './table/scenarios.mjs';

const RATIO_TARGET = 5;
const usage = `node bench/tls.mjs [options]
  --only LIST      some of idle,A,B (all)
  --rounds N       runs of each broker per scenario (3)
  --seconds S      measured seconds per run (3)
  --connections N  idle connections (4000)
  --brokers A,B    warren, rabbitmq (both, if installed)
  --load NAME      amqpbench or perf`;

const options = readOptions(usage, {
  only: { type: 'string', default: 'idle,A,B' },
  rounds: { type: 'string', default: '3' },
  seconds: { type: 'string', default: '3' },
  connections: { type: 'string', default: '4000' },
  brokers: { type: 'string', default: 'rabbitmq,warren' },
  load: { type: 'string' },
});
const wanted = options.only.split(',');
const scenarios = steadyScenarios.filter(({ key }) => wanted.includes(key));
const brokers = options.brokers.split(',').filter((name) => brokerKinds[name]?.missing() === null);
if (brokers.length === 0 || scenarios.length !== wanted.filter((key) => key !== 'idle').length) exitWithUsage(usage);

const workshop = new Workshop();
const load = new LoadGenerator(workshop, options.load ?? null);
// Over TLS, RabbitMQ buffers up to 100 MB of input. Consuming that after a run can take minutes on a slow machine.
const patientLoad = { run: (node, words) => load.run(node, words, { withinMs: 600_000 }) };
const seconds = Number(options.seconds);
try {
  const certificate = makeCertificate(workshop);
  const nodes = [];
  for (const name of brokers) nodes.push(await start(name, certificate));
  const rows = wanted.includes('idle') ? [await measureIdle(nodes)] : [];
  for (const scenario of scenarios) rows.push(...(await measure(scenario, nodes)));
  console.log(
    `${describeMachine()}; TLS 1.3, AES-256-GCM; medians of ${options.rounds} rounds, load from ${load.name}.\n`,
  );
  console.log(markdownTable(['', ...nodes.map(({ name, version }) => `${name} ${version}`), 'ratio'], rows));
} finally {
  workshop.close();
}

async function start(name, { certFile, keyFile }) {
  const node = new brokerKinds[name](workshop);
  node.tlsPort = await findFreePort();
  node.settings = [
    `listeners.ssl.default = 127.0.0.1:${node.tlsPort}`,
    `ssl_options.certfile = ${certFile}`,
    `ssl_options.keyfile = ${keyFile}`,
    `ssl_options.cacertfile = ${certFile}`,
    'ssl_options.versions.1 = tlsv1.3',
    'ssl_options.ciphers.1 = TLS_AES_256_GCM_SHA384',
  ];
  if (name === 'warren') node.settings.push('management.tcp.port = 0', 'prometheus.tcp.listener = none');
  await node.start();
  await waitUntilListening(node.tlsPort); // opened after the port without TLS
  return node;
}

/**
 * Measures the memory of idle connections. It must run first, because new connections would reuse the memory of an
 * earlier load.
 */
async function measureIdle(nodes) {
  const cells = [];
  for (const node of nodes) {
    const idle = ['--idle-connections', options.connections, '--idle-channel', '--duration', seconds];
    cells.push(number((await patientLoad.run(node, idle)).rss_per_connection_kb));
  }
  return ['idle connection with a channel, KiB', ...cells, ''];
}

async function measure(scenario, nodes) {
  const runs = [];
  for (let round = 1; round <= Number(options.rounds); round++) {
    for (const node of round % 2 === 1 ? nodes : nodes.toReversed()) {
      const figures = await scenario.run({ node, load: patientLoad, seconds, scale: 1 });
      console.error(`${scenario.key} ${node.name} round ${round}: ${number(figures.consumed_per_s)} messages/s`);
      runs.push({ ...figures, broker: node.name });
    }
  }
  const medianOf = (name, figure) => median(runs.filter(({ broker }) => broker === name).map((run) => run[figure]));
  const cells = (figure) => nodes.map(({ name }) => number(medianOf(name, figure)));
  const ratio = medianOf('warren', 'consumed_per_s') / medianOf('rabbitmq', 'consumed_per_s');
  return [
    [
      `${scenario.key}: ${scenario.title}, messages/s`,
      ...cells('consumed_per_s'),
      nodes.length === 2 ? `${number(ratio)} (target ${RATIO_TARGET})` : '',
    ],
    [`${scenario.key}: broker CPU, us per message`, ...cells('broker_cpu_us_per_msg'), ''],
  ];
}
