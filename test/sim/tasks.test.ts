/** Tasks in simulated clusters. `TaskWorld` fails a test in which an owner acts after a later one has. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PeerChannel } from '../../cluster/peer-network.ts';
import { ConfirmedPublisher } from '../../node/admin/messages/confirmed-publisher.ts';
import type { Route } from '../../node/broker/front-end/session.ts';
import { message } from '../broker/support/messages.ts';
import { declareBinding, deleteBinding } from '../cluster/builders.ts';
import { caseCount } from '../support/case-count.ts';
import type { SimNode } from './support/sim-node.ts';
import { declare, isolate, startTasks, tasks } from './task-scenario.ts';

test('tasks move within 5 s, and exchanges with state pass on each confirmed message once, whatever fails', async () => {
  for (let seed = 1; seed <= caseCount({ short: 2, long: 8 }); seed++) {
    const { counts } = await tasks(seed);
    assert.ok(counts.get('stored message arrived once')! > 50, `seed ${seed}`);
  }
});

test('an owner that is declared dead while it holds its lease has stopped before any successor acts', async () => {
  for (const isHandedOn of [false, true]) {
    const { world, nodes } = await startTasks(1);
    const [name, { node }] = [...world.lastBeats].find(([, beat]) => beat.node !== world.controller)!;
    const { nodeId, incarnation } = world.brokerOf(node)!.process;
    const { metadata } = world.brokerOf(world.controller!)!.metadata.member;
    isolate(world, node, nodes);
    // Without the batch, the controller could declare the node alive again before the claim.
    const successor = world.brokerOf(world.controller!)!.process;
    const claimed = [...world.owners.get(node)!.owned.keys()];
    const claim = { nodeId: successor.nodeId, incarnation: successor.incarnation, claimed, released: [] };
    void metadata.propose({
      type: 'batch',
      commands: [
        { type: 'node-down', nodeId, incarnation },
        { type: 'assign-tasks', ...claim },
      ],
    });
    world.enableBeats(successor.machine, !isHandedOn);
    await world.live(3000);
    assert.notEqual(world.lastBeats.get(name)!.node, node);
  }
});

test('a node that is drained, stops or loses the plugin hands over its tasks without the wait of a failure', async () => {
  for (const how of ['drain', 'stop', 'disable']) {
    const { world } = await startTasks(2);
    const { node } = world.lastBeats.get('a')!;
    const { nodeId, incarnation } = world.brokerOf(node)!.process;
    if (how === 'drain') world.submit({ type: 'drain-node', nodeId, incarnation, isLeaving: false });
    else if (how === 'stop') void world.owners.get(node)!.stop();
    else world.enableBeats(node, false);
    await world.liveUntil(() => world.lastBeats.get('a')!.node !== node, 600, how);
  }
});

test('the tasks of a node whose disk hangs move to another node, and stay there when it recovers', async () => {
  for (const isController of [false, true]) {
    const { world } = await startTasks(1);
    const [name, { node }] = [...world.lastBeats].find(
      ([, beat]) => (beat.node === world.controller) === isController,
    )!;
    await declare(world);
    node.diskDelayMs = 15_000;
    const { publisher } = new ConfirmedPublisher(world.connectTo(world.brokerOf(node)!).session);
    publisher.publish(publisher.route('', 'out') as Route, message('', 'out', { deliveryMode: 2 }), 1);
    await world.liveUntil(() => world.lastBeats.get(name)!.node !== node, 6000, 'a successor');
    const successor = world.lastBeats.get(name)!.node;
    node.diskDelayMs = 0;
    await world.liveUntil(() => world.owners.get(node)!.owned.size === 0, 20_000, 'the recovery');
    await world.live(1000);
    assert.equal(world.lastBeats.get(name)!.node, successor);
  }
});

test('an owner that learns late of a binding routes the messages that were published after it', async () => {
  const { world, nodes } = await startTasks(1);
  await declare(world);
  const controller = world.controller!;
  const keys = (node: SimNode): string[] => [...world.owners.get(node)!.owned.keys()];
  const owns = (node: SimNode) =>
    ['x-lvc', 'x-recent-history', 'x-message-deduplication'].find((type) => `${keys(node)}`.includes(type));
  const owner = nodes.find((node) => node !== controller && owns(node) !== undefined)!;
  const connection = world.connectTo(world.brokerOf(controller)!);
  const binding = { source: owns(owner)!, destination: 'out', routingKey: '' };
  world.submit(deleteBinding(binding));
  await world.live(200);
  // Only the metadata of the owner is late, and its lease is still valid.
  const { network } = connection.part.process;
  const send = network.send.bind(network);
  network.send = (nodeId, link, channel, frame) =>
    (nodeId === owner.nodeId && channel === PeerChannel.control) || send(nodeId, link, channel, frame);
  void connection.part.metadata.member.metadata.propose(declareBinding(binding));
  await world.live(50);
  const { publisher } = new ConfirmedPublisher(connection.session);
  const route = publisher.route(binding.source, '') as Route;
  for (let token = 1; token <= 30; token++) publisher.publish(route, message(binding.source, ''), token);
  await world.live(200);
  network.send = send;
  await world.live(2000);
  let ready = -1;
  connection.ask(
    connection.find('out')!,
    (queue, sink, token) => queue.counts(sink, token),
    (reply) => {
      if (reply.type === 'counts') ready = reply.counts.ready;
    },
  );
  await world.live(100);
  assert.equal(ready, 30);
});
