/** The commands for the members of a cluster print what rabbitmqctl 3.10.8 prints, and end with its codes. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { AdminRefusal } from '../../node/base/admin-refusal.ts';
import { createFakeOperations } from './support/fake-operations.ts';
import { run } from './support/run-line.ts';

test('cluster_status prints its sections, including nodes that are down or did not answer', async () => {
  const { out, code } = await run(['cluster_status']);
  assert.equal(code, 0);
  assert.equal(
    out,
    `Cluster status of node rabbit@fake ...
Basics

Cluster name: fakes

Disk Nodes

rabbit@fake
rabbit@down

RAM Nodes

rabbit@mute

Running Nodes

rabbit@fake
rabbit@mute

Node Tags

Node: rabbit@fake, az: east

Versions

rabbit@fake: RabbitMQ 3.13.7 (Warren 0.1.0) on Node
rabbit@mute: (did not answer)

Maintenance status

Node: rabbit@fake, status: not under maintenance
Node: rabbit@mute, status: under maintenance

Alarms

Memory alarm on node rabbit@fake
Free disk space alarm on node rabbit@fake

Warnings

voters missing: 1 of 2
Node: rabbit@fake, warning: the clock is late

Network Partitions

(none)

Listeners

Node: rabbit@fake, interface: [::], port: 5672, protocol: amqp, purpose: AMQP 0-9-1

Feature flags

Flag: new_rule, state: disabled
Flag: old_rule, state: enabled
`,
  );
});

test("cluster_status for machines has rabbitmqctl's keys", async () => {
  const { out } = await run(['cluster_status', '--formatter', 'json']);
  assert.deepEqual(JSON.parse(out), {
    alarms: ['Memory alarm on node rabbit@fake', 'Free disk space alarm on node rabbit@fake'],
    cluster_name: 'fakes',
    disk_nodes: ['rabbit@fake', 'rabbit@down'],
    feature_flags: [
      { name: 'new_rule', state: 'disabled' },
      { name: 'old_rule', state: 'enabled' },
    ],
    listeners: {
      'rabbit@fake': [{ interface: '[::]', node: 'rabbit@fake', port: 5672, protocol: 'amqp', purpose: 'AMQP 0-9-1' }],
    },
    maintenance_status: { 'rabbit@fake': 'not under maintenance', 'rabbit@mute': 'under maintenance' },
    node_tags: { 'rabbit@fake': { az: 'east' } },
    partitions: {},
    ram_nodes: ['rabbit@mute'],
    running_nodes: ['rabbit@fake', 'rabbit@mute'],
    warnings: { 'rabbit@fake': ['voters missing: 1 of 2', 'the clock is late'] },
    versions: {
      'rabbit@fake': {
        erlang_version: 'Node',
        rabbitmq_name: 'RabbitMQ',
        rabbitmq_version: '3.13.7',
        warren_version: '0.1.0',
      },
    },
  });
});

test('await_online_nodes polls until enough nodes are running or it times out', async () => {
  const operations = createFakeOperations(); // reports one more running node on each call
  const { out, code } = await run(['await_online_nodes', '3'], { operations });
  assert.equal(out, 'Will wait for at least 3 nodes to join the cluster of rabbit@fake. Timeout: 60 seconds.\n');
  assert.equal(code, 0);
  assert.deepEqual(operations.calls, ['runningNodes', 'runningNodes', 'runningNodes']);
  const late = await run(['await_online_nodes', '900', '-t', '0.001']);
  assert.equal(late.err, "Error:\nError: timed out while waiting. Not enough nodes joined rabbit@fake's cluster.\n");
  assert.equal(late.code, 70);
  assert.equal((await run(['await_online_nodes', 'x'])).code, 65);
});

test('forget_cluster_node calls the node and prints the reason for a refusal', async () => {
  const operations = createFakeOperations();
  const { out, code } = await run(['forget_cluster_node', 'rabbit@down'], { operations });
  assert.equal(out, 'Removing node rabbit@down from the cluster\n');
  assert.deepEqual([code, operations.calls], [0, ['forget rabbit@down']]);
  operations.nextRefusal = new AdminRefusal('node-running', 'it runs');
  const refused = await run(['forget_cluster_node', 'rabbit@fake'], { operations });
  assert.deepEqual([refused.code, refused.err], [69, 'Error:\nit runs\n']);
  operations.nextRefusal = new AdminRefusal('app-stopped', 'it is stopped');
  const stopped = await run(['forget_cluster_node', 'rabbit@down'], { operations });
  assert.equal(stopped.code, 69);
  assert.match(
    stopped.err,
    /^Error:\n\{:offline_node_no_offline_flag, 'You are trying to remove a node from an offline/,
  );
});
