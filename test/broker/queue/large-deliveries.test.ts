/** Large deliveries need room in the share of their vhost until their sockets have taken them. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { ChannelCounters, type ClientConnection } from '../../../node/broker/front-end/front-end.ts';
import type { QueueClient } from '../../../node/broker/proxy/queue-client.ts';
import { type Queue, type QueueReply, SettleOutcome, type SubscribeRequest } from '../../../node/broker/queue/queue.ts';
import { ledQueueOf } from '../../../node/broker/stored/internal-queues.ts';
import type { FieldTable } from '../../../proto/amqp091/field-table.ts';
import type { Message } from '../../../proto/entry/message.ts';
import { Scene } from '../stream/scene.ts';
import { Client } from '../support/client.ts';
import { message } from '../support/messages.ts';
import { NODE_A } from '../support/two-brokers.ts';
import { queueDefinition, type World } from '../support/world.ts';

const LARGE = 'x'.repeat(1_000_000);

/** A consumer whose socket is full after each large message, until `read`. */
class Worker extends Client {
  readonly channel = { counters: new ChannelCounters() };
  readonly holder: number;
  isClosed = false;
  readonly name: string;
  private settledCount = 0;
  readonly identity;
  private readonly loans: (() => void)[] = [];

  constructor(world: World, name = 'q', options: Partial<SubscribeRequest> = { prefetch: 1 }) {
    super(world);
    this.name = name;
    this.identity = world.identity({ connectionName: `c${world.broker.nextHolderId()}` });
    const description = { connectionName: this.identity.connectionName, channelNumber: 1, user: '', arguments: {} };
    this.holder = this.subscribe({ ...options, description }, this.queue(name));
    const close = (): void => this.close();
    const connection = { identity: this.identity, close, channels: () => [this.channel] };
    world.broker.connections.add(connection as unknown as ClientConnection);
  }

  override onDelivery(holder: number, epoch: number, position: number, message: Message): void {
    super.onDelivery(holder, epoch, position, message, false);
    this.channel.counters.deliver++;
    if (message.bodyBytes < LARGE.length || this.isClosed) return;
    this.loans.push(this.world.broker.output.keep(this.identity, message));
    this.queue(this.name).setFlow(holder, false);
  }

  read(count = Number.POSITIVE_INFINITY): void {
    for (const giveBack of this.loans.splice(0, count)) giveBack();
    if (this.loans.length === 0) this.queue(this.name).setFlow(this.holder, true);
  }

  /** Settles the oldest delivery, and returns its position. */
  settle(outcome: SettleOutcome = SettleOutcome.accept): number | null {
    if (this.settledCount === this.deliveries.length) return null;
    const { epoch, position } = this.deliveries[this.settledCount++]!;
    this.queue(this.name).settle(this.holder, epoch, position, outcome);
    return position;
  }

  close(): void {
    this.isClosed = true;
    this.read();
    this.queue(this.name).release(this.holder);
  }
}

/** Gets one message on node B. Its socket is then full until `read`. */
class Getter extends Client {
  readonly holder = this.world.broker.nextHolderId();
  readonly source: Queue;

  constructor(scene: Scene, isAutoAck: boolean, name = 'q') {
    super(scene.two.b);
    this.source = this.queue(name);
    this.source.get(this.holder, isAutoAck, this, 0);
  }

  override onQueueReply(queue: Queue, token: number, reply: QueueReply): void {
    super.onQueueReply(queue, token, reply);
    if (reply.type === 'got') queue.setFlow(this.holder, false);
  }

  read(): void {
    this.source.setFlow(this.holder, true);
  }
}

const answersOf = (getters: readonly Getter[]): string => getters.map(({ replies }) => replies.length).join('');
const times = <T>(count: number, make: (i: number) => T): T[] => Array.from({ length: count }, (_, i) => make(i));
const countsOf = (workers: readonly Worker[]): string => workers.map(({ deliveries }) => deliveries.length).join('');

/** With this account, a vhost has room for three large messages, and each of its queues for two. */
const THREE_IN_ALL = 3_800_000;
/** With this one, a large message takes as much of the room as 5 MB do on a node with 512 MiB. */
const LIKE_5_MB = 11_600_000;
const LIKE_10_MB = LIKE_5_MB / 2;

const waitOf = ({ two }: Scene, name: string) =>
  ledQueueOf(two.a.broker.topology.vhosts.get('/')!.queues.get(name)!.queue)!.dispatcher.large?.wait;
const namesOf = (workers: readonly Worker[]): string[] => workers.map(({ identity }) => identity.connectionName);

/** By default, a queue has room for three large messages. */
async function sceneWith(
  queues: Readonly<Record<string, readonly string[]>>,
  table: FieldTable = [],
  sharedBytesMax = 6_500_000,
): Promise<Scene> {
  const scene = new Scene([], { sharedBytesMax, windowBytesMax: 16_384 });
  for (const [name, bodies] of Object.entries(queues)) {
    scene.two.apply({
      type: 'declare-queue',
      queue: queueDefinition(name, { arguments: table }),
      nodeId: NODE_A,
      placement: null,
    });
    for (const body of bodies) new Client(scene.two.a).publish(body, name, 1);
  }
  await scene.settle();
  return scene;
}

for (const node of ['a', 'b'] as const) {
  test(`on node ${node}, large deliveries wait for the unread ones of their vhost, in their order, and small ones pass`, async () => {
    const names = times(6, (i) => `q${i}`);
    const scene = await sceneWith(
      { ...Object.fromEntries(names.map((name) => [name, [LARGE]])), small: ['x'] },
      [],
      THREE_IN_ALL,
    );
    const workers = [...names, 'small'].map((name) => new Worker(scene.two[node], name));
    await scene.settle();
    assert.equal(countsOf(workers), '1110001');
    assert.ok(scene.two.a.broker.budgets.shares.bytes < LARGE.length, 'the queues keep their room for keys and rests');
    workers[1]!.read();
    await scene.settle();
    assert.equal(countsOf(workers), '1111001');
    await scene.pass(5);
    for (const _ of workers) {
      for (const worker of workers) worker.read();
      await scene.settle();
    }
    for (const worker of workers) worker.settle();
    await scene.settle();
    assert.deepEqual([scene.two.a.broker.budgets.lent.bytes, scene.two.b.broker.budgets.lent.bytes], [0, 0]);
  });

  test(`on node ${node}, a client that never reads is closed, but not a busy one`, async () => {
    const scene = await sceneWith({ busy: ['job', LARGE], q: times(3, () => LARGE) }, [], THREE_IN_ALL);
    const world = scene.two[node];
    const busy = new Worker(world, 'busy', { prefetch: 2 });
    await scene.settle();
    const workers = [busy, ...times(3, () => new Worker(world))];
    await scene.settle();
    assert.equal(countsOf(workers), '2110');
    await scene.pass(100);
    assert.equal(countsOf(workers), '2110');
    await scene.pass(20);
    assert.equal(countsOf(workers), '2111');
    assert.deepEqual(
      workers.slice(0, 2).map(({ isClosed }) => isClosed),
      [false, true],
    );
  });

  test(`on node ${node}, a vhost without room has two loans, and a third queue names their clients`, async () => {
    const scene = await sceneWith({ one: [LARGE], two: [LARGE], three: [LARGE] }, [], 100_000);
    const workers = ['one', 'two', 'three'].map((name) => new Worker(scene.two[node], name));
    await scene.pass(2);
    assert.deepEqual([countsOf(workers), waitOf(scene, 'three')], ['110', { limit: 'vhost', holders: [] }]);
    await scene.pass(5);
    assert.deepEqual(waitOf(scene, 'three')?.holders, namesOf(workers.slice(0, 2)));
    workers[0]!.close();
    await scene.settle();
    assert.deepEqual([countsOf(workers), waitOf(scene, 'three')], ['111', null]);
  });

  test(`on node ${node}, what busy workers have prefetched leaves room for the idle ones`, async () => {
    const scene = await sceneWith({ q: times(30, () => LARGE) });
    const workers: Worker[] = [];
    for (let i = 0; i < 8; i++) {
      workers.push(new Worker(scene.two[node], 'q', { prefetch: 2 }));
      await scene.settle();
      workers[i]!.read(1);
      await scene.pass(2);
    }
    assert.match(countsOf(workers), /^22?1{6,7}$/);
  });

  const habits = {
    'a prefetch of 2': [{ prefetch: 2 }, 4, LIKE_10_MB],
    'automatic acknowledgements': [{ isAutoAck: true }, 8, LIKE_5_MB],
  } as const;
  for (const [habit, [options, count, room]] of Object.entries(habits)) {
    test(`on node ${node}, busy workers with ${habit} stop no consumer of another queue that may be busy too`, async () => {
      const scene = await sceneWith({ q: times(20, () => LARGE), other: ['held', LARGE, 'x', LARGE] }, [], room);
      const busy = await startJobs(
        scene,
        node,
        times(count, () => 'q'),
        options,
      );
      assert.match(waitOf(scene, 'q')!.limit, /^queue/);
      if ('prefetch' in options) assert.doesNotMatch(countsOf(busy), /0/);
      const other = new Worker(scene.two[node], 'other', { ...options, prefetch: 10 });
      await readAll(scene, other);
      assert.equal(other.deliveries.length, 4);
    });

    test(`on node ${node}, busy workers with ${habit} on many queues stop no idle consumer and no smaller message`, async () => {
      const names = times(12, (i) => `q${i}`);
      const backlogs = Object.fromEntries(names.map((name) => [name, [LARGE, LARGE]]));
      const scene = await sceneWith(
        { ...backlogs, idle: [LARGE], smaller: ['held', LARGE.slice(450_000)] },
        [],
        LIKE_5_MB,
      );
      const busy = await startJobs(scene, node, names, options);
      assert.match(countsOf(busy), /^2+1+$/);
      const others = [new Worker(scene.two[node], 'idle'), new Worker(scene.two[node], 'smaller', options)];
      await readAll(scene, ...others);
      assert.equal(countsOf(others), '12');
      assert.ok(scene.two.a.broker.budgets.lent.bytes < 0.75 * LIKE_5_MB);
    });
  }

  for (const [size, room] of [
    ['a third', THREE_IN_ALL],
    ['all', LARGE.length],
  ] as const) {
    test(`on node ${node}, a busy worker with automatic acknowledgements and ${size} of the room stops no other one of its queue`, async () => {
      const scene = await sceneWith({ q: ['job', LARGE] }, [], room);
      const busy = new Worker(scene.two[node], 'q', { isAutoAck: true });
      await scene.settle();
      const other = new Worker(scene.two[node], 'q', { isAutoAck: true });
      await scene.settle();
      for (let i = 0; i < 3; i++) new Client(scene.two.a).publish(LARGE, 'q', 1);
      await readAll(scene, other);
      assert.equal(countsOf([busy, other]), '23');
    });
  }

  test(`on node ${node}, a message that waits for most of the room stops no batch worker while half of it is free`, async () => {
    const queues = { busy: ['job', LARGE], huge: ['held', LARGE.repeat(7)], batches: times(3, () => LARGE) };
    const scene = await sceneWith(queues, [], LIKE_5_MB);
    const workers: Worker[] = [];
    for (const name of Object.keys(queues)) {
      workers.push(new Worker(scene.two[node], name, { prefetch: 10 }));
      await readAll(scene);
    }
    await readAll(scene, workers[2]!);
    assert.deepEqual([countsOf(workers), waitOf(scene, 'huge')?.limit], ['213', 'vhost-ahead']);
  });

  test(`on node ${node}, a worker that has settled its latest delivery is idle, although it holds an older one`, async () => {
    const names = times(4, (i) => `q${i}`);
    const backlogs = Object.fromEntries(names.map((name) => [name, ['job', 'job', LARGE]]));
    const scene = await sceneWith({ ...backlogs, other: ['countdown', 'job', LARGE, 'job', LARGE] }, [], LIKE_10_MB);
    const busy: Worker[] = [];
    for (const name of names) {
      busy.push(new Worker(scene.two[node], name, { prefetch: 3 }));
      await scene.settle();
    }
    busy.at(-1)!.settle(); // it goes on with its second job
    const other = new Worker(scene.two[node], 'other', { prefetch: 4 });
    await readAll(scene, other);
    assert.equal(countsOf([...busy, other]), '33322');
    for (let i = 1; i < 4; i++) {
      const { epoch, position } = other.deliveries[i]!;
      other.queue('other').settle(other.holder, epoch, position, SettleOutcome.accept);
      await readAll(scene, other);
    }
    assert.equal(countsOf([...busy, other]), '33325');
  });

  test(`on node ${node}, workers that acknowledge before their job stop no other queue`, async () => {
    const scene = await sceneWith({ q: times(8, () => LARGE), other: [LARGE] }, [], LIKE_10_MB);
    const workers = [...times(8, () => 'q'), 'other'].map((name) => new Worker(scene.two[node], name));
    await scene.settle();
    assert.equal(countsOf(workers), '111000001');
    await scene.pass(7);
    assert.deepEqual(waitOf(scene, 'q'), { limit: 'queue', holders: namesOf(workers.slice(0, 3)) });
  });

  test(`on node ${node}, freed room goes to the consumer that has waited longest, which learns who holds it`, async () => {
    const names = times(6, (i) => `q${i}`);
    const backlogs = Object.fromEntries(names.map((name) => [name, ['job', LARGE, LARGE]]));
    const scene = await sceneWith(backlogs, [], LIKE_10_MB);
    const workers: Worker[] = [];
    for (const name of names) {
      workers.push(new Worker(scene.two[node], name, { prefetch: 3 }));
      await scene.settle();
    }
    await scene.pass(7);
    const holders = workers.filter(({ deliveries }) => deliveries.length > 1);
    const [next, last] = workers.slice(holders.length);
    assert.deepEqual(waitOf(scene, next!.name), { limit: 'vhost-ahead', holders: namesOf(holders) });
    const { dispatcher, scheduler } = ledQueueOf(scene.two.a.broker.topology.vhosts.get('/')!.queues.get('q5')!.queue)!;
    assert.deepEqual([dispatcher.large?.state, [...scheduler.all()][0]!.unsettledMax], ['waiting', 3]);
    holders.at(-1)!.read();
    await scene.settle(); // no time passes
    assert.deepEqual([next!.deliveries.length > 1, last!.deliveries.length], [true, 1]);
  });
}

/** Starts workers that read their first message, and then no more. */
async function startJobs(scene: Scene, node: 'a' | 'b', queues: readonly string[], options: Partial<SubscribeRequest>) {
  const workers: Worker[] = [];
  for (const name of queues) {
    workers.push(new Worker(scene.two[node], name, options));
    await scene.settle();
    workers.at(-1)!.read(1);
    await scene.settle();
  }
  return workers;
}

/** No time passes, so no retry on a timer can serve these workers. */
async function readAll(scene: Scene, ...workers: readonly Worker[]): Promise<void> {
  for (let round = 0; round < 4; round++) {
    await scene.settle();
    for (const worker of workers) worker.read();
  }
}

test('busy workers with automatic acknowledgements that come from another leader stop no idle consumer', async () => {
  const names = [...times(12, (i) => `q${i}`), 'idle'];
  const scene = await sceneWith(Object.fromEntries(names.map((name) => [name, [LARGE]])), [], LIKE_5_MB);
  const workers: Worker[] = [];
  for (const name of names) {
    workers.push(new Worker(scene.two.a, name, { isAutoAck: true, wasActive: name !== 'idle' }));
    await scene.settle();
  }
  assert.match(countsOf(workers), /^1+0+1$/);
});

test('the unread messages of other leaders and those that are sent ahead leave one loan to idle consumers', async () => {
  const names = times(3, (i) => `q${i}`);
  const backlogs = Object.fromEntries(names.map((name) => [name, ['job', LARGE]]));
  const scene = await sceneWith({ ...backlogs, waiting: ['job', LARGE], idle: [LARGE, LARGE] }, [], LIKE_10_MB);
  for (const name of names) new Worker(scene.two.a, name, { prefetch: 2 });
  await scene.settle();
  for (let i = 0; i < 3; i++) scene.two.a.broker.output.keep({ vhost: '/' }, message('', 'far', { body: LARGE }));
  const workers = [new Worker(scene.two.a, 'waiting', { prefetch: 2 })];
  await scene.settle();
  workers.push(...times(2, () => new Worker(scene.two.a, 'idle')));
  await scene.settle();
  assert.equal(countsOf(workers), '110');
  workers[1]!.read();
  await scene.settle();
  assert.equal(countsOf(workers), '111');
});

test('smaller messages do not take the room for which a larger one waits', async () => {
  const names = times(8, (i) => `q${i}`);
  const backlogs = Object.fromEntries(names.map((name) => [name, ['job', ...times(4, () => LARGE)]]));
  const scene = await sceneWith({ ...backlogs, larger: ['held', LARGE.repeat(3)] }, [], LIKE_5_MB);
  const workers = names.map((name) => new Worker(scene.two.a, name, { isAutoAck: true }));
  await scene.settle();
  const larger = new Worker(scene.two.a, 'larger', { prefetch: 2 });
  await scene.settle();
  assert.equal(larger.deliveries.length, 1);
  for (const worker of workers.slice(0, 4)) {
    worker.read();
    await scene.settle();
  }
  assert.equal(larger.deliveries.length, 2);
});

test('a client that does not read stays while only the loans of another queue stop that queue', async () => {
  const scene = await sceneWith({ unread: [LARGE], q: times(8, () => LARGE) }, [], LIKE_10_MB);
  const unread = new Worker(scene.two.a, 'unread');
  await startJobs(scene, 'a', ['q', 'q', 'q'], { prefetch: 2 });
  await scene.pass(120);
  assert.deepEqual([waitOf(scene, 'q')?.limit, unread.isClosed], ['queue-ahead', false]);
});

test('a client that does not read stays while nobody waits', async () => {
  const scene = await sceneWith({ q: times(3, () => LARGE) });
  const workers = times(3, () => new Worker(scene.two.a));
  await scene.pass(200);
  assert.deepEqual([countsOf(workers), workers.some(({ isClosed }) => isClosed)], ['111', false]);
});

test('the large messages of a queue with groups wait for room too', async () => {
  const table: FieldTable = [['x-message-group-by', { t: 'S', v: 'header:customer' }]];
  const scene = await sceneWith({ q: times(5, () => LARGE) }, table);
  const workers = times(5, () => new Worker(scene.two.a));
  await scene.pass(2);
  assert.equal(countsOf(workers), '11100');
  for (const worker of workers) worker.read();
  await scene.settle();
  assert.equal(countsOf(workers), '11111');
});

test('a get waits for room, and a purge ends the wait', async () => {
  const scene = await sceneWith({ q: times(3, () => LARGE), other: [LARGE], third: [LARGE] }, [], THREE_IN_ALL);
  const workers = ['q', 'q', 'third'].map((name) => new Worker(scene.two.a, name));
  await scene.settle();
  const getter = new Client(scene.two.a);
  for (const name of ['other', 'q']) getter.queue(name).get(scene.two.a.broker.nextHolderId(), true, getter, 0);
  await scene.pass(2);
  const answers = (): string[] => getter.replies.map(({ type }) => type);
  assert.deepEqual(answers(), []);
  getter.queue('other').purge({ onQueueReply() {} }, 0);
  await scene.settle();
  assert.deepEqual(answers(), ['empty']);
  workers[0]!.read();
  await scene.settle();
  assert.deepEqual(answers(), ['empty', 'got']);
});

const endings: Record<string, (scene: Scene, getters: readonly Getter[]) => unknown> = {
  'their sockets have taken them': (_, getters) => getters.map((getter) => getter.read()),
  'their channels end': (_, getters) => getters.map(({ source, holder }) => source.release(holder)),
  'the link is lost': ({ two }) => two.cut(),
  'their node restarts': ({ two }) => two.restartB(),
  'their queue is deleted': (_, [first]) => first!.source.remove({ ifUnused: false, ifEmpty: false }, first!, 0),
};

for (const isAutoAck of [false, true]) {
  test(`gets through another node wait for the unread ones, and small ones pass (no-ack: ${isAutoAck})`, async () => {
    const scene = await sceneWith({ q: times(5, () => LARGE), small: ['x'] });
    const getters = [...times(5, () => 'q'), 'small'].map((name) => new Getter(scene, isAutoAck, name));
    await scene.pass(2);
    assert.equal(answersOf(getters), '111001');
    getters[1]!.read();
    await scene.settle();
    assert.equal(answersOf(getters), '111101');
    for (const getter of getters) {
      getter.read();
      await scene.settle();
    }
    assert.deepEqual([answersOf(getters), scene.two.a.broker.budgets.lent.bytes], ['111111', 0]);
    assert.equal((getters[0]!.source as QueueClient).holders.byId.size, isAutoAck ? 0 : 5);
  });

  for (const [ending, end] of Object.entries(endings)) {
    test(`the loans of messages that were got through another node end when ${ending} (no-ack: ${isAutoAck})`, async () => {
      const scene = await sceneWith({ q: [LARGE, LARGE] });
      const getters = times(2, () => new Getter(scene, isAutoAck));
      await scene.settle();
      assert.equal(scene.two.a.broker.budgets.lent.bytes, 2 * LARGE.length);
      end(scene, getters);
      await scene.settle();
      assert.equal(scene.two.a.broker.budgets.lent.bytes, 0);
    });
  }

  test(`a get that never pauses, as on a node of the previous release, keeps no loan (no-ack: ${isAutoAck})`, async () => {
    const scene = await sceneWith({ q: [LARGE] });
    const client = new Client(scene.two.b);
    client.queue().get(scene.two.b.broker.nextHolderId(), isAutoAck, client, 0);
    await scene.settle();
    assert.deepEqual([client.replies[0]?.type, scene.two.a.broker.budgets.lent.bytes], ['got', 0]);
  });
}

test('a get through another node needs room also for a message that a local socket has', async () => {
  const scene = await sceneWith({ q: [LARGE], other: times(2, () => LARGE) }, [], THREE_IN_ALL);
  const [first] = ['q', 'other', 'other'].map((name) => new Worker(scene.two.a, name));
  await scene.settle();
  first!.settle(SettleOutcome.requeue);
  const getter = new Getter(scene, false);
  await scene.pass(2);
  assert.equal(answersOf([getter]), '0');
  first!.close();
  await scene.settle();
  assert.equal(answersOf([getter]), '1');
});

test('after a cancel through another node, no loan waits for the acknowledgement', async () => {
  const scene = await sceneWith({ q: [LARGE] });
  const worker = new Worker(scene.two.b);
  await scene.settle();
  assert.equal(scene.two.a.broker.budgets.lent.bytes, LARGE.length);
  worker.queue().cancel(worker.holder, worker, 0);
  await scene.settle();
  assert.equal(scene.two.a.broker.budgets.lent.bytes, 0);
});

test('whatever the workers have done, each message is acknowledged once when they read again, and no loan remains', async () => {
  const place = fc.tuple(fc.constantFrom('a', 'b'), fc.integer({ min: 1, max: 3 }));
  const step = fc.tuple(fc.nat(7), fc.constantFrom('read', 'ack', 'requeue', 'replace', 'wait'), place);
  const bodies = fc.array(fc.constantFrom(LARGE, LARGE, 'x'), { minLength: 4, maxLength: 4 });
  const lists = [fc.array(bodies, { minLength: 4, maxLength: 4 }), fc.array(step, { size: 'medium' })] as const;
  const property = fc.asyncProperty(...lists, async (queues, steps) => {
    const scene = await sceneWith(Object.fromEntries(queues.entries()));
    const workers = times(8, (i) => new Worker(scene.two[i % 3 === 0 ? 'b' : 'a'], `${i % 4}`, { prefetch: 2 }));
    const done: string[] = [];
    const ack = (worker: Worker): void => {
      const position = worker.settle();
      if (position !== null) done.push(`${worker.name}.${position}`);
    };
    for (const [i, action, [node, prefetch]] of steps) {
      await scene.pass(action === 'wait' ? 1 : 0);
      await scene.settle();
      const worker = workers[i]!;
      if (action === 'read') worker.read(1);
      else if (action === 'ack') ack(worker);
      else if (action === 'requeue') worker.settle(SettleOutcome.requeue);
      else if (action === 'replace') {
        worker.close();
        workers[i] = new Worker(scene.two[node], worker.name, { prefetch });
      }
    }
    // No time passes here, so no timer can hide a missing wake-up.
    for (let round = 0; round < 40; round++) {
      await scene.settle();
      for (const worker of workers) worker.read();
      workers.forEach(ack);
    }
    assert.deepEqual([done.length, new Set(done).size], [16, 16]);
    assert.deepEqual([scene.two.a.broker.budgets.lent.bytes, scene.two.b.broker.budgets.lent.bytes], [0, 0]);
  });
  await fc.assert(property, { seed: 1, numRuns: 5, endOnFailure: true });
});
