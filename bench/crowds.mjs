// Measures crowds, in which thousands of clients connect in the same second: `node bench/crowds.mjs`, after
// `npm run build`. Each run starts new nodes. The clients (crowds/clients.mjs) give up a login that takes too long, and
// retry. If not all of them are ready within the limit, the time in the table is empty. Needs Linux and openssl.
import { setTimeout as sleep } from 'node:timers/promises';
import { Crowd } from './crowds/crowd.mjs';
import { Site } from './crowds/site.mjs';
import { keyTypes } from './support/certificate.mjs';
import { clusterKinds } from './support/clusters.mjs';
import { less, more } from './support/figures.mjs';
import { LoadGenerator } from './support/load.mjs';
import * as option from './support/option-table.mjs';
import { runSuite } from './support/suite.mjs';
import { Workshop } from './support/workshop.mjs';

const arrival = [
  less('until all are ready', 's', 'seconds'),
  more('ready at the end', '%', 'readyPercent'),
  more('arrivals', '/s', 'perSecond'),
  less('attempts per arrival', '', 'attempts'),
];
const cpu = less('CPU per arrival', 'ms', 'cpuMs');
const memory = less('memory per client on the largest node', 'KiB', 'memoryKib');
const rested = less('the same after the rest', 'KiB', 'restedKib');
const links = less('broken links of healthy nodes', '', 'brokenLinks');
const confirms = more('confirms of the publishers', '/s', 'confirmsPerSecond');

const onOneNode = (mqtt, figures) => ({ nodes: 1, sizes: { mqtt, amqp: mqtt }, seconds: 20, figures });
/** In a cluster, each device has a persistent session with a subscription, and each AMQP client a reply queue. */
const inCluster = {
  nodes: 3,
  sizes: { mqtt: 20_000, amqp: 5000 },
  seconds: 180,
  figures: [...arrival, cpu, links, memory],
  isSubscribing: true,
};
const afterArrival = {
  ...inCluster,
  figures: [
    ...inCluster.figures,
    less('CPU per first arrival', 'ms', 'firstCpuMs'),
    less('memory per client after the first arrival', 'KiB', 'firstKib'),
  ],
};
const events = {
  busy: { title: 'log in beside 1,000 publishers', ...onOneNode(2000, [...arrival, confirms]), run: besidePublishers },
  storm: { title: 'log in', ...onOneNode(4000, [...arrival, cpu, memory]), run: arrive },
  patient: { title: 'log in without a time-out', ...onOneNode(4000, [...arrival, cpu]), run: arrive, isPatient: true },
  fleet: { title: 'subscribe on three nodes', ...inCluster, run: arrive },
  loss: { title: 'lose one of three nodes', ...afterArrival, run: (stage) => disturb(stage, loseNode) },
  restart: { title: 'go through a rolling restart', ...afterArrival, run: (stage) => disturb(stage, restartNodes) },
};

const options = option.read('node bench/crowds.mjs [options]', {
  only: option.someOf(Object.keys(events), 'events'),
  protocols: option.someOf(['mqtt', 'amqp'], 'protocols of the clients'),
  keys: option.someOf(Object.keys(keyTypes), `keys of the server for TLS, of ${Object.keys(keyTypes)}`, 'none,rsa4096'),
  scales: {
    ...option.text('LIST', 'factors for the number of clients', '0.1,1'),
    expected: 'numbers above 0',
    parse: (words) => (words.split(',').every((word) => word > 0) ? words.split(',').map(Number) : null),
  },
  brokers: option.brokers(clusterKinds),
  against: option.text('CHECKOUT', 'compares with another built version of Warren instead of RabbitMQ'),
  rounds: option.rounds(1),
  timeout: option.positive('S', 5, 'time after which a client gives up a login'),
  limit: option.positive('S', undefined, 'longest wait for the crowd; 20 on one node, and 180 on three'),
  rest: option.whole(undefined, 'also reads the memory this many seconds after the event'),
  set: option.texts('KEY=VALUE', 'a setting of the nodes of Warren'),
});

const workshop = new Workshop();
// Erlang's busy waiting would count as processor time.
const variables = { RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: '+sbwt none +sbwtdcpu none +sbwtdio none' };
const brokers = options.brokers.map((kind) => {
  return kind === 'rabbitmq' ? { kind, title: 'RabbitMQ', variables } : { title: 'Warren' };
});
const { against } = options;

await runSuite({
  options,
  subjects: against === undefined ? brokers : [{ title: 'Warren' }, { checkout: against, title: against }],
  scenarios: options.only.flatMap((name) =>
    options.protocols.flatMap((protocol) =>
      options.keys.flatMap((keyType) => options.scales.map((scale) => scenarioOf(name, protocol, keyType, scale))),
    ),
  ),
  run,
  each: 'one event',
});

function scenarioOf(name, protocol, keyType, scale) {
  const event = events[name];
  const count = Math.ceil(event.sizes[protocol] * scale);
  const clients = `${count} ${protocol.toUpperCase()} clients${keyType === 'none' ? '' : ` with TLS (${keyType})`}`;
  const figures = options.rest && event.figures.includes(memory) ? [...event.figures, rested] : event.figures;
  return { ...event, title: `**${name}** ${clients} ${event.title}`, figures, protocol, keyType, count };
}

async function run(subject, scenario) {
  const { protocol, keyType, count, isSubscribing, isPatient } = scenario;
  const limitMs = 1000 * (options.limit ?? scenario.seconds);
  const site = new Site(workshop, subject, scenario.nodes);
  const stage = { site, limitMs, crowd: null };
  try {
    await site.start(protocol, keyType, options.set);
    const loginMsMax = isPatient ? limitMs : 1000 * options.timeout;
    const plan = { protocol, ports: site.ports, isTls: keyType !== 'none', isSubscribing, loginMsMax };
    stage.release = () => (stage.crowd = new Crowd(workshop, count, plan));
    const emptyKib = site.memoryKib;
    stage.clientKib = () => (site.memoryKib - emptyKib) / count;
    const figures = await scenario.run(stage);
    const memoryKib = stage.clientKib();
    if (scenario.figures.includes(rested)) await sleep(1000 * options.rest);
    return { ...figures, memoryKib, restedKib: stage.clientKib(), brokenLinks: site.brokenLinks };
  } finally {
    await site.discard();
    await stage.crowd?.discard();
  }
}

function arrive(stage) {
  return measure(stage, () => {
    stage.release();
    return untilReady(stage);
  });
}

/** Each publisher waits for the confirm of a message before it sends the next one. */
async function besidePublishers(stage) {
  const { ports, pids } = stage.site.cluster;
  const words = ['--publishers', 1000, '--queues', 10, '--consumers', 10, '--confirm', 1, '--durable', '--warmup', 0];
  const load = new LoadGenerator(workshop, 'amqpbench').startEndless({ port: ports[0], pid: pids[0] }, words);
  await sleep(4000);
  const figures = await arrive(stage);
  return { ...figures, confirmsPerSecond: (await load.stop()).published_per_s };
}

/** Measures `event` after the whole crowd has arrived. */
async function disturb(stage, event) {
  const first = await arrive(stage);
  if (first.seconds === null) throw new Error(`only ${stage.crowd.sumOf('ready')} clients were ready at first`);
  const firstKib = stage.clientKib();
  return { ...(await measure(stage, () => event(stage))), firstCpuMs: first.cpuMs, firstKib };
}

async function loseNode(stage) {
  await stopNode(stage, 0, 'SIGKILL');
  return untilReady(stage);
}

/** As an orchestrator would, it stops the next node as soon as the previous one serves again. */
async function restartNodes(stage) {
  for (let index = 0; index < stage.site.ports.length; index++) {
    await stopNode(stage, index, 'SIGTERM');
    await stage.site.startAgain();
    stage.crowd.usePorts(stage.site.ports);
  }
  return untilReady(stage);
}

async function stopNode({ site }, index, signal) {
  await site.stopNode(index, signal);
  await sleep(400); // for a report that knows of the closed connections; the first client retries later
}

/** Returns whether all clients became ready within the limit. */
async function untilReady({ crowd, limitMs }) {
  for (const endMs = performance.now() + limitMs; performance.now() < endMs; await sleep(50)) {
    if (crowd.sumOf('ready') === crowd.count) return true;
  }
  return false;
}

/** @param event returns whether all clients are ready at its end */
async function measure(stage, event) {
  const read = () => {
    const sums = ['attempts', 'arrivals'].map((name) => stage.crowd?.sumOf(name) ?? 0);
    return [performance.now() / 1000, stage.site.cpuSeconds, ...sums];
  };
  const before = read();
  const isComplete = await event();
  const [seconds, cpuSeconds, attempts, arrivals] = read().map((value, index) => value - before[index]);
  return {
    seconds: isComplete ? seconds : null,
    readyPercent: (100 * stage.crowd.sumOf('ready')) / stage.crowd.count,
    perSecond: arrivals / seconds,
    attempts: attempts / arrivals,
    cpuMs: (1000 * cpuSeconds) / arrivals,
  };
}
