/**
 * Runs one event on a new cluster of three nodes: it places the queues, starts their clients, and collects the outcome
 * of each queue when the cluster is healthy again. Nothing here depends on the broker.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { withChannel } from '../chaos/clients.ts';
import { inTime, patiently } from '../chaos/patiently.ts';
import { Application, PUBLISH_MS } from './application.ts';
import type { Event, Stage } from './events.ts';
import type { BrokerNode } from './nodes.ts';
import { nodesOf, type QueueCase } from './queues.ts';
import type { Outcomes } from './recording.ts';

const SETUP_MS = 90_000;
/** The time for which clients work before and after the event. */
const CALM_MS = 4000;
/** Longest wait for the clients after the event. Later confirms and deliveries are not counted. */
const RECOVERY_MS = 30_000;
/** The time for deliveries that follow the last message, such as repeated ones. */
const STRAGGLER_MS = 2000;

export async function runScenario(
  event: Event,
  queues: readonly QueueCase[],
  stage: Stage,
  folder: string,
  log: (text: string) => void,
): Promise<Outcomes> {
  const { nodes } = stage;
  const urls = nodes.map(({ url }) => url);
  const applications = queues.map((queue) => new Application(queue, urls, log));
  /** Returns whether each application has met the condition at some moment. */
  const untilAll = async (ms: number, holds: (application: Application) => boolean): Promise<boolean> => {
    let waiting = applications;
    for (const giveUpAt = performance.now() + ms; waiting.length > 0 && performance.now() < giveUpAt; ) {
      await delay(100);
      waiting = waiting.filter((application) => !holds(application));
    }
    return waiting.length === 0;
  };

  await Promise.all(nodes.map((node) => node.start()));
  log('== the nodes serve');
  await placeQueues(stage, applications, folder);
  log('== the queues are placed');
  for (const application of applications) application.connect();
  if (!(await untilAll(SETUP_MS, ({ isReady }) => isReady))) throw new Error('the clients have not started');
  for (const application of applications) {
    void application.publish();
    await delay(PUBLISH_MS / applications.length);
  }
  if (!(await untilAll(SETUP_MS, ({ ledger }) => ledger.isAllConfirmed))) throw new Error('a queue confirms nothing');
  await delay(CALM_MS);

  log(`== ${event.name} begins`);
  await event.run(stage);
  log(`== ${event.name} has ended`);
  await untilAll(RECOVERY_MS, ({ isReady }) => isReady);
  await delay(CALM_MS);

  for (const application of applications) application.finish();
  await untilAll(RECOVERY_MS, ({ isReady, ledger }) => isReady && ledger.isAllConfirmed);
  for (const application of applications) application.createMessage();
  await untilAll(RECOVERY_MS, ({ ledger }) => ledger.isLastDelivered);
  await delay(STRAGGLER_MS);
  log('== the clients have finished');
  // The waits show the fault of a queue that never answers.
  await Promise.race([Promise.all(applications.map((one) => inspect(one, urls))), delay(RECOVERY_MS)]);
  for (const node of nodes) node.checkRunning();
  return Object.fromEntries(applications.map((application) => [application.queue.name, application.outcome()]));
}

async function inspect(application: Application, urls: readonly string[]): Promise<void> {
  // Each node is asked, because RabbitMQ can remain split after a partition. A node may refuse: the queue is missing.
  for (const [i, url] of application.ledger.isLastDelivered ? [] : urls.entries()) {
    await withChannel(url, (channel) => application.sweep(channel, i + 1)).catch(() => {});
  }
  await withChannel(urls[2]!, (channel) => application.checkBindings(channel));
}

/** The brokers choose the mirror of `exactly` differently, but both keep one that exists. So it begins as `nodes`. */
async function placeQueues({ nodes }: Stage, applications: readonly Application[], folder: string): Promise<void> {
  const named = { 'ha-mode': 'nodes', 'ha-params': [nodes[0].name, nodes[1].name] };
  const setPolicies = async (exactly: object): Promise<void> => {
    const policies = Object.entries({ all: { 'ha-mode': 'all' }, exactly, nodes: named }).flatMap(([mode, keys]) =>
      Object.entries({ always: 'always', synced: 'when-synced' }).map(([word, promotion]) => ({
        vhost: '/',
        name: `${mode}-${word}`,
        pattern: `^${mode}-${word}@`,
        'apply-to': 'queues',
        priority: 0,
        definition: { ...keys, 'ha-promote-on-failure': promotion, 'ha-sync-mode': 'automatic' },
      })),
    );
    writeFileSync(join(folder, 'policies.json'), JSON.stringify({ policies }));
    await nodes[0].run('rabbitmqctl', 'import_definitions', join(folder, 'policies.json'));
  };
  await setPolicies(named);
  const creations = nodes.map(({ url }, i) =>
    withChannel(url, async (channel) => {
      for (const application of applications) if (application.queue.leader === i + 1) await application.create(channel);
    }),
  );
  await inTime(SETUP_MS, 'the queues are not declared', Promise.all(creations));
  await setPolicies({ 'ha-mode': 'exactly', 'ha-params': 2 });
  const queues = applications.map(({ queue }) => queue);
  await patiently(SETUP_MS, () => checkPlaces(nodes[0], queues));
}

/** @throws Error unless the leaders and the complete copies are where the table has them */
async function checkPlaces(node: BrokerNode, queues: readonly QueueCase[]): Promise<void> {
  const columns = ['name', 'pid', 'synchronised_slave_pids', 'online'];
  const rows = (await node.run('rabbitmqctl', 'list_queues', ...columns)).split('\n').map((row) => row.split('\t'));
  const numbersIn = (text: string): string => [...new Set(text.match(/(?<=@warren)\d/g))].sort().join();
  const isPlaced = (queue: QueueCase): boolean => {
    const [, leader = '', ...others] = rows.find(([name]) => name === queue.name) ?? [];
    const copies = numbersIn([leader, ...others].join());
    // Missing mirrors of a queue that is not durable are a fault for the events to show.
    const hasCopies = copies === nodesOf(queue).join() || queue.life === 'not-durable' || queue.life === 'auto-delete';
    return numbersIn(leader) === String(queue.leader) && hasCopies;
  };
  const misplaced = queues.find((queue) => !isPlaced(queue));
  if (misplaced !== undefined) throw new Error(`misplaced: ${rows.find(([name]) => name === misplaced.name)}`);
}
