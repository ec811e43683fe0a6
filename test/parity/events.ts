/**
 * The events of the comparison with RabbitMQ. Each begins and ends with three healthy nodes, while all clients work.
 * Clients always reach all running nodes, so a partition has clients on both sides.
 */
import { setTimeout as delay } from 'node:timers/promises';
import type { Wires } from '../chaos/wires.ts';
import type { SlowDisks } from '../support/sickness/slow-disks.ts';
import type { BrokerNode } from './nodes.ts';

export interface Stage {
  readonly nodes: readonly [BrokerNode, BrokerNode, BrokerNode];
  readonly wires: Wires;
  readonly disks: SlowDisks;
}

export interface Event {
  readonly name: string;
  /** Whether RabbitMQ ends a node or its connections. The number of messages in transit then varies between runs. */
  readonly interrupts: boolean;
  /** Whether node 1 is paused or cut off. */
  readonly silences?: true;
  run(stage: Stage): Promise<void>;
}

/** The time for which a node stays away. It is well above the tolerance for waits, so a queue that needs it fails. */
const ABSENCE_MS = 15_000;
/** The time between two steps, in which mirrors synchronise. */
const STEP_MS = 5000;
const SPIKE_SYNC_MS = 300;
const SPIKE_MS = 3000;

/** The longest come first, because several run at a time. */
export const events: readonly Event[] = [
  { name: 'partition-75s', interrupts: true, silences: true, run: (stage) => partition(stage, 75_000) },
  { name: 'rolling-restart', interrupts: true, run: restartInTurn },
  { name: 'restart-all', interrupts: true, run: restartAll },
  { name: 'pause-then-kill', interrupts: true, silences: true, run: pauseThenKill },
  { name: 'spike-then-stop', interrupts: true, run: spikeThenStop },
  { name: 'stop', interrupts: true, run: ({ nodes }) => endAndReturn(nodes[0], 'SIGTERM') },
  { name: 'kill', interrupts: true, run: ({ nodes }) => endAndReturn(nodes[0], 'SIGKILL') },
  { name: 'drain', interrupts: true, run: drain },
  { name: 'policy', interrupts: false, run: changePolicy },
  { name: 'pause-20s', interrupts: false, silences: true, run: ({ nodes }) => pause(nodes[0], 20_000) },
  { name: 'partition-10s', interrupts: false, silences: true, run: (stage) => partition(stage, 10_000) },
  { name: 'pause-3s', interrupts: false, silences: true, run: pauseTwice },
  { name: 'disk-spike', interrupts: false, run: spike },
];

async function endAndReturn(node: BrokerNode, signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
  await node.end(signal);
  await delay(ABSENCE_MS);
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

async function partition({ wires }: Stage, ms: number): Promise<void> {
  const directions = [2, 3].flatMap((other) => [[1, other] as const, [other, 1] as const]);
  await Promise.all(directions.map(([from, to]) => wires.cut(from, to)));
  await delay(ms);
  await Promise.all(directions.map(([from, to]) => wires.join(from, to)));
}

/** The policy overrides those of all classic queues. Its second form moves the leaders off node 1. */
async function changePolicy({ nodes: [, second, third] }: Stage): Promise<void> {
  for (const mirrors of [{ 'ha-mode': 'all' }, { 'ha-mode': 'nodes', 'ha-params': [second.name, third.name] }]) {
    const definition = JSON.stringify({ ...mirrors, 'ha-sync-mode': 'automatic' });
    await third.run('rabbitmqctl', 'set_policy', '--priority', '9', 'event', '^(one|all|exactly|nodes)', definition);
    await delay(STEP_MS);
  }
  await third.run('rabbitmqctl', 'clear_policy', 'event');
}
