// Measures operations on all queues of a cluster: `node bench/fleet.mjs`, after `npm run build`. Each run starts new
// nodes. The queues are those of persistent MQTT sessions, except in `mirrors`. Needs Linux.
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Crowd } from './crowds/crowd.mjs';
import { Site } from './crowds/site.mjs';
import { Client } from './support/client.mjs';
import { declareQueues } from './support/declarer.mjs';
import { less, neutral } from './support/figures.mjs';
import * as frames from './support/frames.mjs';
import { LoadGenerator } from './support/load.mjs';
import * as option from './support/option-table.mjs';
import { runSuite } from './support/suite.mjs';
import { collect, Workshop } from './support/workshop.mjs';

const withinMs = 3_600_000;
const messagesPerQueue = 12;
const body = Buffer.alloc(1024, 'command');
/** 2,000 confirmed messages a second through ten quorum queues. */
const loadWords = [
  ...['--publishers', 10, '--queues', 10, '--consumers', 10, '--rate', 200, '--confirm', 20, '--ack-every', 10],
  ...['--persistent', '--durable', '--queue-args', 'x-queue-type=quorum', '--warmup', 0, '--reconnect', '--no-check'],
];

const figures = [less('time', 's', 'seconds'), less('CPU of the nodes', 's', 'cpuSeconds')];
const events = {
  backup: {
    title: 'sessions with messages are saved under load',
    figures: [...figures, neutral('file', 'MB', 'megabytes')],
    ...{ count: 3000, nodes: 3, run: backUp },
  },
  rebalance: { title: 'such sessions spread from three nodes to five', figures, count: 3000, nodes: 5, run: rebalance },
  mirrors: { title: 'queues with messages get two mirrors each', figures, count: 5000, nodes: 3, run: addMirrors },
};

const options = option.read('node bench/fleet.mjs [options]', {
  only: option.someOf(Object.keys(events), 'events'),
  scale: option.positive('X', 1, 'factor for the number of queues'),
  warren: option.text('CHECKOUT', 'a built checkout to measure instead of this one'),
  rounds: option.rounds(1),
  idle: option.flag('leaves out the load of 2,000 messages a second'),
  set: option.texts('KEY=VALUE', 'a setting of the nodes'),
});

const workshop = new Workshop();
await runSuite({
  options,
  subjects: [{ title: options.warren ?? 'Warren', checkout: options.warren }],
  scenarios: options.only.map((name) => {
    const count = Math.ceil(events[name].count * options.scale);
    return { ...events[name], title: `**${name}** ${count} ${events[name].title}`, count };
  }),
  async run(subject, { nodes, count, run }) {
    const site = new Site(workshop, subject, nodes);
    try {
      await site.start('mqtt', 'none', options.set);
      return await run(site, count);
    } finally {
      await site.discard();
    }
  },
  each: 'one event',
});

async function backUp(site, count) {
  await addOfflineDevices(site, count);
  const file = join(workshop.makeFolder('backup'), 'file');
  const result = await measureUnderLoad(site, () => control(site, 'backup', file));
  return { ...result, megabytes: statSync(file).size / 1e6 };
}

/** The last two nodes are down while the devices arrive, so they get no replicas. */
async function rebalance(site, count) {
  await site.stopNode(4, 'SIGTERM');
  await site.stopNode(3, 'SIGTERM');
  await addOfflineDevices(site, count);
  await site.startAgain();
  return measureUnderLoad(site, async () => console.error(await control(site, 'rebalance', 'all')));
}

async function addMirrors(site, count) {
  const { cluster } = site;
  // A connection declares one queue after the other.
  const declare = (first) =>
    declareQueues(cluster.ports[0], { prefix: 'single.', first, count: Math.min(50, count - first), isDurable: true });
  await Promise.all(Array.from({ length: Math.ceil(count / 50) }, (_, index) => declare(50 * index)));
  await fill(cluster.ports[0], count, (index) => ({ routingKey: `single.${index}` }));
  const mirroredCount = async () => {
    const rows = JSON.parse(await cluster.control(0, 'list_queues', 'synchronised_slave_pids', '--formatter', 'json'));
    return rows.filter((row) => row.synchronised_slave_pids?.length === 2).length;
  };
  return measureUnderLoad(site, async () => {
    await cluster.setPolicy('mirrors', '^single', '{"ha-mode":"all"}');
    do await sleep(1000);
    while ((await mirroredCount()) < count);
  });
}

async function addOfflineDevices(site, count) {
  const plan = { protocol: 'mqtt', ports: site.ports.slice(0, 3), isSubscribing: true, loginMsMax: withinMs };
  const crowd = new Crowd(workshop, count, plan);
  while (crowd.sumOf('ready') < count) await sleep(50);
  await crowd.discard();
  const addressOf = (index) => ({ exchange: 'amq.topic', routingKey: `devices.${index}.commands` });
  await fill(site.cluster.ports[0], count, addressOf);
}

/** Resolves when the messages of all queues are confirmed. */
async function fill(port, count, addressOf) {
  const client = await Client.open({ port });
  await client.ask(frames.selectConfirms(1), frames.id.selectOk);
  const confirmed = Promise.withResolvers();
  client.onMethod = (id, payload) => {
    if (id === frames.id.ack && Number(payload.readBigUInt64BE(4)) === count * messagesPerQueue) confirmed.resolve();
  };
  for (let index = 0; index < count; index++)
    client.write(frames.repeat(frames.publish(1, { ...addressOf(index), body, isPersistent: true }), messagesPerQueue));
  await Promise.race([confirmed.promise, client.failed]);
  client.close();
}

async function measureUnderLoad(site, work) {
  const { ports, pids } = site.cluster;
  const load = options.idle
    ? null
    : new LoadGenerator(workshop).startEndless({ port: ports[0], pid: pids[0] }, loadWords);
  await sleep(1000);
  const [startMs, cpuSeconds] = [performance.now(), site.cpuSeconds];
  await work();
  const result = { seconds: (performance.now() - startMs) / 1000, cpuSeconds: site.cpuSeconds - cpuSeconds };
  await load?.stop();
  return result;
}

/** Runs warrenctl as a process of its own, and returns its output. */
async function control(site, ...words) {
  const { cookieFile, ports } = site.cluster.nodes[0];
  const address = ['--cookie-file', cookieFile, '--address', `127.0.0.1:${ports.admin}`];
  const tool = workshop.start(process.execPath, [join(site.checkout, 'bin/warrenctl'), ...address, ...words]);
  const { status, stdout, stderr } = await collect(tool, withinMs);
  if (status !== 0) throw new Error(`${words[0]} failed: ${stderr}`);
  return stdout;
}
