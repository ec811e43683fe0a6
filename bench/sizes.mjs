// Measures bodies of 16 kB to 8 MB on a cluster: `node bench/sizes.mjs`, after `npm run build`. Each size runs through one
// queue, through ten queues, and through a fanout to ten queues. Messages are persistent and confirmed, and prefetch is 16.
import { writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { workload } from './cluster/workloads.mjs';
import { root, WarrenNode } from './support/broker-node.mjs';
import { makeCertificate } from './support/certificate.mjs';
import { clusterKinds } from './support/clusters.mjs';
import { less, more } from './support/figures.mjs';
import { LoadGenerator } from './support/load.mjs';
import { diskBytesOf } from './support/memory.mjs';
import * as option from './support/option-table.mjs';
import { runSuite } from './support/suite.mjs';
import { Workshop } from './support/workshop.mjs';

const nodeCount = 3;
const sizes = { '16k': 16_000, '100k': 100_000, '256k': 262_144, '1M': 1_000_000, '8M': 8_000_000 };
/** Queues, publishers and consumers, and further options. */
const shapes = {
  one: ['one queue', [1, 1, 1], { confirm: 8 }],
  ten: ['ten queues', [10, 10, 10], { confirm: 4 }],
  fanout: ['fanout to ten queues', [10, 1, 10], { confirm: 8, exchange: 'fanout' }],
};
const figures = [
  more('delivered', 'MB/s', (it) => (it.consumed_per_s * it.size) / 1e6),
  less('CPU per KiB', 'us', (it) => (it.broker_cpu_s * 1e6 * 1024) / (it.consumed_per_s * it.seconds * it.size)),
  less('written per byte and node', 'bytes', (it) => it.writtenBytes / (it.consumed * it.size * nodeCount)),
  less('on links per byte', 'bytes', (it) => it.linkBytes / (it.consumed * it.size)),
];
const cells = Object.entries(sizes).flatMap(([name, size]) =>
  Object.entries(shapes).map(([shape, [title, clients, own]]) => ({
    key: `${name}-${shape}`,
    size,
    ...workload(title, figures, clients, { size, prefetch: 16, ...own }),
  })),
);

const options = option.read('node bench/sizes.mjs [options]', {
  only: option.someOf(
    cells.map(({ key }) => key),
    'cells',
  ),
  large: option.flag('leaves out the bodies below 100 kB'),
  brokers: option.brokers(clusterKinds),
  rabbitmq: option.text('FOLDER,...', 'compares with the RabbitMQ in each folder, such as an environment of conda'),
  rounds: option.rounds(3, 'runs of each broker per cell'),
  seconds: option.seconds(4),
  warmup: option.warmup(2, 'unmeasured seconds before each run'),
  plain: option.flag('also measures Warren without encrypted links, which RabbitMQ does not have by default'),
  tls: option.flag('also measures each RabbitMQ of --rabbitmq with TLS between its nodes; needs openssl'),
  against: option.text('CHECKOUT', 'compares with another built version of Warren instead of RabbitMQ'),
  mirrored: option.flag('uses classic queues with ha-mode all instead of quorum queues; needs RabbitMQ 3'),
});
const { seconds, warmup, against } = options;
const queueArguments = options.mirrored
  ? 'x-queue-master-locator=min-masters'
  : 'x-queue-type=quorum,x-queue-leader-locator=balanced';
const workshop = new Workshop();
const generator = new LoadGenerator(workshop, 'amqpbench');
// Erlang's busy waiting would count as processor time.
const variables = { RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: '+sbwt none +sbwtdcpu none +sbwtdio none' };
const brokers = options.brokers.map((kind) => (kind === 'rabbitmq' ? { kind, variables } : { kind }));
if (options.plain) brokers.push({ title: 'Warren without encryption', settings: ['cluster.encryption=false'] });
const others = (options.rabbitmq?.split(',') ?? []).map((folder) => ({
  kind: 'rabbitmq',
  server: join(folder, 'lib/rabbitmq/sbin/rabbitmq-server'),
  variables: { ...variables, PATH: `${join(folder, 'bin')}:${process.env.PATH}` },
}));
if (options.tls) others.push(...others.map(withTls));
if (against !== undefined) others.push({ checkout: against, title: against });
const subjects = others.length === 0 ? brokers : [{}, ...others];
const scenarios = cells.filter(({ key, size }) => options.only.includes(key) && (!options.large || size >= 100_000));
// With few messages a second, V8 needs most of the first round to compile the code.
await runSuite({ options, subjects, scenarios, start, run, isInterleaved: true });

/** Returns a RabbitMQ whose nodes use the same version of TLS and the same cipher as those of Warren. */
function withTls(subject) {
  const folder = workshop.makeFolder('tls');
  makeCertificate(folder, 'ecdsa');
  const cipher = '#{cipher => aes_128_gcm, key_exchange => any, mac => aead, prf => sha256}';
  const both = `{versions, ['tlsv1.3']}, {ciphers, [${cipher}]}, {verify, verify_none}`;
  const files = `{certfile, "${folder}/certificate.pem"}, {keyfile, "${folder}/key.pem"}`;
  writeFileSync(join(folder, 'options'), `[{server, [${files}, ${both}]}, {client, [${both}]}].\n`);
  const flags = `${variables.RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS} -proto_dist inet_tls -ssl_dist_optfile ${folder}/options`;
  return {
    ...subject,
    suffix: ' with TLS',
    variables: { ...subject.variables, RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: flags },
  };
}

async function start({ kind = 'warren', checkout = root, suffix = '', ...fields }) {
  WarrenNode.checkout = resolve(checkout);
  const cluster = Object.assign(new clusterKinds[kind](workshop, nodeCount), fields);
  await cluster.start();
  cluster.title += suffix;
  if (options.mirrored) await cluster.setPolicy('all', '', '{"ha-mode":"all"}');
  return cluster;
}

async function run(cluster, { key, size, load }) {
  const { ports, pids, folder } = cluster;
  const [before, sentBefore] = [diskBytesOf(folder), await sentBytesOf(cluster)];
  const words = ['--con-port', [...ports.slice(1), ports[0]].join(','), '--queue-args', queueArguments];
  words.push('--queue-prefix', key, '--duration', seconds, '--warmup', warmup, ...load);
  const result = await generator.run({ port: ports.join(','), pid: pids.join(',') }, words, { withinMs: 240_000 });
  const linkBytes = (await sentBytesOf(cluster)) - sentBefore;
  return { ...result, size, seconds, linkBytes, writtenBytes: diskBytesOf(folder) - before };
}

/** NaN for RabbitMQ. */
async function sentBytesOf(cluster) {
  return Number(await cluster.sumsOf?.(['warren_cluster_sent_bytes_total']));
}
