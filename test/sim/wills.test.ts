/**
 * Goal: a will is published once, and never after a message of a later connection with its client id.
 *
 * Method: devices move between three nodes, of which one or two are slow: they pause again and again, for up to several
 * seconds. Subscribers with each kind of queue collect the messages. `WARREN_WILL_SEEDS` sets the number of lives.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Random } from '../fuzz/core/random.ts';
import { Backlog, QUORUM, SINGLE } from './support/sim-backlog.ts';
import { type DeviceConnection, EXCHANGE, SimDevices, TOPIC } from './support/sim-devices.ts';
import type { SimNode } from './support/sim-node.ts';

const SEEDS = Number(process.env['WARREN_WILL_SEEDS'] ?? 2);
const DEVICES = 8;
const MOVING_MS = 15_000;
const QOS0 = { ...SINGLE, name: 'mqtt-subscription-watcherqos0', policy: { 'ha-mode': 'exactly', 'ha-params': 1 } };

async function subscribe(life: Backlog, plan: typeof SINGLE, node: SimNode): Promise<void> {
  await life.declare(plan, node);
  const ends = { vhost: '/', source: EXCHANGE, destinationKind: 'queue', destination: plan.name } as const;
  life.world.submit({ type: 'declare-binding', binding: { ...ends, routingKey: TOPIC, arguments: [], user: 'guest' } });
  await life.world.live(100);
}

/** Returns the wills that are repeated or late. A body is `DEVICE CONNECTION online` or `DEVICE CONNECTION offline`. */
function wrongWills(bodies: readonly string[]): string[] {
  const latest = new Map<string, number>();
  return bodies.flatMap((body, index) => {
    const [device, connection, state] = body.split(' ') as [string, string, string];
    const newest = latest.get(device) ?? 0;
    if (state === 'online') latest.set(device, Math.max(newest, Number(connection)));
    else if (newest > Number(connection)) return `${body}: after connection ${newest}`;
    else if (bodies.indexOf(body) < index) return `${body}: repeated`;
    return [];
  });
}

for (let seed = 1; seed <= SEEDS; seed++) {
  test(`devices that move between slow nodes leave each will once, and before their next message (seed ${seed})`, async () => {
    const random = new Random(seed);
    const life = new Backlog(3, false);
    const { world, nodes } = life;
    const anyNode = (): SimNode => nodes[random.below(nodes.length)]!;
    await life.start();
    const plans = [QUORUM, { ...SINGLE, name: 'single' }, QOS0];
    for (const plan of plans) await subscribe(life, plan, anyNode());
    using devices = new SimDevices(world, nodes);
    const untilMs = world.nowMs + MOVING_MS;

    const stutter = (node: SimNode, pauseMsMax: number): void => {
      if (world.nowMs > untilMs) return;
      node.pause();
      world.after(random.below(pauseMsMax), () => {
        node.resume();
        // A few turns of the event loop, or enough time to rejoin the cluster.
        world.after(random.below(2) === 0 ? 1 + random.below(8) : random.below(600), () => stutter(node, pauseMsMax));
      });
    };
    world.after(1000, () => stutter(anyNode(), [1200, 3000, 7000][seed % 3]!));
    if (seed % 2 === 0) world.after(1000, () => stutter(anyNode(), 500));

    const accepted: string[] = [];
    const last = new Map<number, string>();
    const move = async (device: number, count: number, previous: DeviceConnection | null): Promise<void> => {
      // The node of a connection that is left open learns of its end from the takeover.
      if (random.below(4) > 0) previous?.leave();
      const name = `device${device} ${count}`;
      const isLast = world.nowMs > untilMs + 8000;
      const connection = devices.connect(anyNode(), `device${device}`, name, device % 2 === 0 ? Infinity : 0);
      const isAccepted = await connection.accepted;
      if (isAccepted) accepted.push(name);
      if (isAccepted && isLast) last.set(device, name);
      else world.after(random.below(1500), () => void move(device, count + 1, connection));
    };
    for (let device = 0; device < DEVICES; device++) void move(device, 1, null);
    await world.liveUntil(() => last.size === DEVICES, 60_000, 'every device connects');
    await world.live(1000);

    for (const { name } of plans) {
      const reader = life.reader(nodes[0]!, name).consume();
      await world.live(500);
      const { bodies } = reader;
      assert.deepEqual(wrongWills(bodies), [], `in queue ${name}`);
      for (const connection of last.values()) assert.ok(bodies.includes(`${connection} online`), connection);
      // Only a queue that does not answer may miss the will of a device that has returned.
      const missing = accepted.filter((connection) => !bodies.includes(`${connection} offline`));
      if (name === QUORUM.name) assert.deepEqual(missing.sort(), [...last.values()].sort());
    }
  });
}

test('a will that waits for a dead node is withdrawn when its device returns, and arrives if it stays away', async () => {
  const life = new Backlog(3, false);
  const { world, nodes } = life;
  const [a, b, c] = nodes as [SimNode, SimNode, SimNode];
  await life.start();
  await subscribe(life, SINGLE, c);
  using devices = new SimDevices(world, nodes);
  const first = ['here', 'there', 'away'].map((id) => devices.connect(a, id, `${id} 1`, 0));
  await world.live(500);
  c.kill();
  await world.live(3000);
  for (const connection of first) connection.leave();
  await world.live(500);
  const second = [devices.connect(a, 'here', 'here 2', 0), devices.connect(b, 'there', 'there 2', 0)];
  await world.live(500);
  assert.deepEqual(await Promise.all(second.map(({ accepted }) => Promise.race([accepted, 'waits']))), [true, true]);
  await life.start();
  const reader = life.reader(a).consume();
  await world.live(3000);
  assert.deepEqual(
    reader.bodies.filter((body) => body.endsWith('offline')),
    ['away 1 offline'],
  );
});

for (const failure of ['kill', 'pause'] as const) {
  test(`after a ${failure} of their node, devices wait for no queue of that node, and a replicated one gets their wills`, async () => {
    const life = new Backlog(3, false);
    const { world, nodes } = life;
    const [a, , c] = nodes as [SimNode, SimNode, SimNode];
    await life.start();
    for (const plan of [QUORUM, QOS0]) await subscribe(life, plan, c);
    using devices = new SimDevices(world, nodes);
    const ids = Array.from({ length: 30 }, (_, i) => `device${i}`);
    for (const id of [...ids, 'last']) devices.connect(c, id, `${id} 1`, 0);
    await world.live(500);
    c[failure]();
    for (const [i, id] of ids.entries()) world.after(5 * i * i, () => devices.connect(a, id, `${id} 2`, 0));
    await world.live(10_000);
    const { accepted } = devices.connect(a, 'last', 'last 2', 0);
    await world.live(500);
    assert.equal(await Promise.race([accepted, 'waits']), true);
    const reader = life.reader(a, QUORUM.name).consume();
    await world.live(500);
    const missing = [...ids, 'last'].filter((id) => !reader.bodies.includes(`${id} 1 offline`));
    assert.deepEqual([missing, wrongWills(reader.bodies)], [[], []]);
  });
}

test('a node that stops waits for a will that is on its way to a slow queue, so that no other node repeats it', async () => {
  const life = new Backlog(5, false);
  const { world, nodes } = life;
  const [a, b, c] = nodes as [SimNode, SimNode, SimNode];
  await life.start();
  await subscribe(life, SINGLE, c);
  using devices = new SimDevices(world, nodes);
  const connection = devices.connect(a, 'device', 'device 1', 0);
  await world.live(500);
  connection.leave();
  devices.stop(a);
  c.pause();
  await world.live(2500);
  c.resume();
  await world.live(8000);
  const reader = life.reader(b).consume();
  await world.live(500);
  assert.deepEqual(reader.bodies, ['device 1 online', 'device 1 offline']);
});
