/**
 * The events of the comparison with RabbitMQ. Each begins and ends with healthy nodes, while all clients work.
 * Clients always reach all running nodes, so a partition has clients on both sides.
 */
import { setTimeout as delay } from 'node:timers/promises';
import type { Wires } from '../chaos/wires.ts';
import type { SlowDisks } from '../support/sickness/slow-disks.ts';
import type { BrokerNode } from './nodes.ts';

export interface Stage {
  readonly nodes: readonly [BrokerNode, BrokerNode, ...BrokerNode[]];
  readonly wires: Wires;
  readonly disks: SlowDisks;
}

export interface Event {
  readonly name: string;
  /** Whether RabbitMQ ends a node or its connections. The number of messages in transit then varies between runs. */
  readonly interrupts: boolean;
  /** Whether node 1 is paused or cut off. */
  readonly silences?: true;
  /** Whether it also ends node 2, or all nodes. */
  readonly strikesSeveral?: true;
  /** Three if it is absent. */
  readonly nodeCount?: 2;
  run(stage: Stage): Promise<void>;
}

/** The time for which a node stays away. It is well above the tolerance for waits, so a queue that needs it fails. */
const ABSENCE_MS = 15_000;
/** The time between two steps, in which mirrors synchronise. */
export const STEP_MS = 5000;
const POWERLESS_MS = 40_000;
const MINORITY_MS = 20_000;
const SPIKE_SYNC_MS = 300;
const SPIKE_MS = 3000;

/** The longest come first, because several run at a time. */
export const events: readonly Event[] = [
  { name: 'partition-120s', interrupts: true, silences: true, run: (stage) => partition(stage, 120_000) },
  { name: 'partition-75s', interrupts: true, silences: true, run: (stage) => partition(stage, 75_000) },
  { name: 'power-loss', interrupts: true, silences: true, run: losePower },
  { name: 'two-nodes-power-loss', interrupts: true, silences: true, nodeCount: 2, run: losePower },
  { name: 'majority-loss', interrupts: true, strikesSeveral: true, run: loseMajority },
  { name: 'rolling-restart', interrupts: true, strikesSeveral: true, run: restartInTurn },
  { name: 'restart-all', interrupts: true, strikesSeveral: true, run: restartAll },
  { name: 'pause-then-kill', interrupts: true, silences: true, strikesSeveral: true, run: pauseThenKill },
  { name: 'spike-then-stop', interrupts: true, strikesSeveral: true, run: spikeThenStop },
  { name: 'stop', interrupts: true, run: ({ nodes }) => endAndReturn(nodes[0], 'SIGTERM') },
  { name: 'two-nodes-stop', interrupts: true, nodeCount: 2, run: ({ nodes }) => endAndReturn(nodes[0], 'SIGTERM') },
  { name: 'kill', interrupts: true, run: ({ nodes }) => endAndReturn(nodes[0], 'SIGKILL') },
  { name: 'drain', interrupts: true, run: drain },
  { name: 'policy', interrupts: false, run: changePolicy },
  { name: 'pause-20s', interrupts: false, silences: true, run: ({ nodes }) => pause(nodes[0], 20_000) },
  { name: 'partition-10s', interrupts: false, silences: true, run: (stage) => partition(stage, 10_000) },
  { name: 'pause-3s', interrupts: false, silences: true, run: pauseTwice },
  { name: 'disk-spike', interrupts: false, run: spike },
];

async function endAndReturn(node: BrokerNode, signal: 'SIGTERM' | 'SIGKILL', ms = ABSENCE_MS): Promise<void> {
  await node.end(signal);
  await delay(ms);
  await node.start();
}

async function loseMajority({ nodes }: Stage): Promise<void> {
  await Promise.all(nodes.slice(0, 2).map((node) => endAndReturn(node, 'SIGKILL', MINORITY_MS)));
}

/**
 * The other nodes get no packet that tells them of the end. The node's own clients learn it at once, so that their waits
 * do not depend on the phase of a heartbeat. The disk keeps its unsynced writes.
 */
async function losePower(stage: Stage): Promise<void> {
  const [node] = stage.nodes;
  await setLinks(stage, 'cut');
  await node.end('SIGKILL');
  await delay(POWERLESS_MS);
  await setLinks(stage, 'join');
  await node.start();
}

async function restartInTurn({ nodes }: Stage): Promise<void> {
  for (const node of nodes) {
    await node.end('SIGTERM');
    await node.start();
    await delay(STEP_MS);
  }
}

async function restartAll({ nodes }: Stage): Promise<void> {
  await Promise.all(nodes.map((node) => node.end('SIGTERM')));
  await Promise.all(nodes.map((node) => node.start()));
}

async function drain({ nodes: [node] }: Stage): Promise<void> {
  await node.run('rabbitmq-upgrade', 'drain');
  await delay(ABSENCE_MS);
  await node.run('rabbitmq-upgrade', 'revive');
}

async function pause(node: BrokerNode, ms: number): Promise<void> {
  node.signal('SIGSTOP');
  await delay(ms);
  node.signal('SIGCONT');
}

async function pauseTwice({ nodes: [node] }: Stage): Promise<void> {
  await pause(node, 3000);
  await delay(STEP_MS);
  await pause(node, 3000);
}

async function pauseThenKill({ nodes: [first, second] }: Stage): Promise<void> {
  first.signal('SIGSTOP');
  await delay(STEP_MS);
  await second.end('SIGKILL');
  first.signal('SIGCONT');
  await delay(ABSENCE_MS);
  await second.start();
}

async function spike({ nodes: [node], disks }: Stage): Promise<void> {
  disks.slow(node.pid, SPIKE_SYNC_MS);
  await delay(SPIKE_MS);
  disks.heal(node.pid);
}

async function spikeThenStop(stage: Stage): Promise<void> {
  await spike(stage);
  await delay(1000);
  await endAndReturn(stage.nodes[1], 'SIGTERM');
}

async function partition(stage: Stage, ms: number): Promise<void> {
  await setLinks(stage, 'cut');
  await delay(ms);
  await setLinks(stage, 'join');
}

/** Changes both directions between node 1 and each other node. */
async function setLinks({ nodes, wires }: Stage, change: 'cut' | 'join'): Promise<void> {
  await Promise.all(nodes.slice(1).flatMap((_, i) => [wires[change](1, i + 2), wires[change](i + 2, 1)]));
}

/** The policy overrides those of all classic queues. Its second form moves the leaders off node 1. */
async function changePolicy({ nodes }: Stage): Promise<void> {
  const [second, third] = [nodes[1], nodes[2]!];
  for (const mirrors of [{ 'ha-mode': 'all' }, { 'ha-mode': 'nodes', 'ha-params': [second.name, third.name] }]) {
    const definition = JSON.stringify({ ...mirrors, 'ha-sync-mode': 'automatic' });
    await third.run('rabbitmqctl', 'set_policy', '--priority', '9', 'event', '^(one|all|exactly|nodes)', definition);
    await delay(STEP_MS);
  }
  await third.run('rabbitmqctl', 'clear_policy', 'event');
}
