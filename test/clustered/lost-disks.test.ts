/** Two of three real nodes lose their disks, and an operator follows docs/operating/cluster-failures.md. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { freePort } from '../support/broker/ports.ts';
import { eventually } from '../support/wait-for.ts';
import { bodies, PATIENT_CLUSTER, publish, take } from './support/local-cluster.ts';
import { Machine } from './support/machine.ts';

const NAMES = ['a@localhost', 'b@localhost', 'c@localhost'];
const WAITS = /has reported that a cluster exists: waiting for one of its members/;

test('two nodes that have lost their disks found no second cluster', async (context) => {
  const settings = ['prometheus.tcp.port=0', 'prometheus.tcp.ip=127.0.0.1'];
  settings.push(...PATIENT_CLUSTER.map((option) => option.replace('--set=', '')));
  for (const [i, name] of NAMES.entries()) {
    settings.push(`cluster_formation.classic_config.nodes.${i}=${name}:${await freePort()}`);
  }
  const all = NAMES.map((name) => new Machine(context, name));
  const [a, ...lost] = all as [Machine, Machine, Machine];
  const each = (machines: readonly Machine[], run: (machine: Machine) => Promise<void>) =>
    Promise.all(machines.map(run));
  const start = (machine: Machine) => machine.start(...settings, `warren.node_name=${machine.name}`);
  const areAllRunning = () => eventually(`${NAMES} running ${NAMES}`, () => a.status());
  await each(all, start);
  await areAllRunning();
  await a.withChannel(async (channel) => {
    await channel.assertQueue('orders', { arguments: { 'x-queue-type': 'quorum' } });
    await publish(channel, 'orders', bodies(10));
  });

  await context.test('the survivor names them in explain, in its log and in a metric', async () => {
    await each(lost, (machine) => machine.loseDisk());
    await each(lost, start);
    await eventually(['lost-disk b@localhost', 'lost-disk c@localhost'], async () => (await a.findings()).slice(0, 2));
    assert.equal(a.said.match(/b@localhost has lost its data, and cannot join/g)?.length, 1, a.said);
    assert.match(await a.metrics(), /^warren_node_fault\{node="b@localhost",cause="lost-disk"\} 1$/m);
  });

  await context.test('they wait if the survivor refuses them, and the survivor says that they run', async () => {
    await each(lost, (machine) => machine.loseDisk());
    await each(lost, (machine) =>
      machine.startWithCookie('another-cookie', ...settings, `warren.node_name=${machine.name}`),
    );
    // The line is repeated after the time for which a node waits for a peer that is down.
    await each(lost, (machine) => machine.says(/(founds no cluster.*a@localhost.*different cookies.*){2}/s));
    assert.deepEqual(
      lost.map(({ isServing }) => isServing),
      [false, false],
    );
    await eventually(true, async () =>
      /runs, but its links are refused/.test((await a.control('explain', 'cluster')).out),
    );
  });

  await context.test('they wait if the survivor was stopped before they started, and is slow to answer', async () => {
    await each(lost, (machine) => machine.loseDisk());
    await a.does('stop_app');
    a.signal('SIGSTOP');
    await each(lost, start);
    // The line is repeated after the time for which a node waits for a peer that is down.
    await lost[0].says(/(for a@localhost to answer.*){2}/s).finally(() => a.signal('SIGCONT'));
    await each(lost, (machine) => machine.says(WAITS));
  });

  await context.test('they wait after their own restart, while the survivor is down', async () => {
    await each(all, (machine) => machine.kill());
    await each(lost, start);
    await each(lost, (machine) => machine.says(WAITS));
  });

  await context.test('they join after force_boot on the survivor, and its messages are there', async () => {
    await start(a);
    await a.does('stop_app', 'force_boot', 'start_app');
    await areAllRunning();
    await lost[0].says(/serves as/);
    await lost[0].withChannel(async (channel) => {
      await publish(channel, 'orders', ['later']);
      const texts = (await take(channel, 'orders', 11)).map(([text]) => text);
      assert.deepEqual(texts, [...bodies(10), 'later']);
    });
  });

  await context.test('an operator gives a cluster up by resetting all nodes', async () => {
    await each(all, (machine) => machine.does('stop_app'));
    await each(lost, (machine) => machine.loseDisk());
    await each(lost, start);
    await each(lost, (machine) => machine.says(WAITS));
    await each(all, (machine) => machine.does('stop_app'));
    await each(all, (machine) => machine.does('force_reset'));
    await each(lost, (machine) => machine.does('start_app')); // the emptied survivor is still stopped
    assert.doesNotMatch((await lost[0].control('list_queues')).out, /orders/);
  });
});
