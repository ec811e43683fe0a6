/**
 * A queue that does not answer stops no messages for other queues, and the memory for it is limited (rule
 * stalled-queue). The clients are on node B. Node A leads the queues whose names begin with `far`, and falls silent.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Refusal } from '../../../node/broker/base/refusal.ts';
import type { ClientKind } from '../../../node/broker/base/sender-kind.ts';
import { type Publisher, PublishResult, type Route, type Waiter } from '../../../node/broker/front-end/session.ts';
import { CHECK_INTERVAL_MS, SLOW_MS_MAX } from '../../../node/broker/proxy/publish-gate.ts';
import { tableOf } from '../../support/queues/test-bench.ts';
import { Client } from '../support/client.ts';
import { message } from '../support/messages.ts';
import { NODE_A, TwoBrokers } from '../support/two-brokers.ts';
import { queueRequest, RecordingSink } from '../support/world.ts';

const MIB = 1024 * 1024;
const BODY_BYTES = 2048;

/** A publisher that obeys back-pressure. Its messages are numbered. */
class Sender extends RecordingSink {
  count = 0;
  readonly publisher: Publisher;

  constructor(two: TwoBrokers, kind: ClientKind = 'confirmed') {
    super();
    this.publisher = two.b.session().createPublisher(this, 1);
    this.publisher.setKind(kind);
  }

  /** Returns how many of the messages were published before a pause. */
  send(count: number, key: string, exchange = ''): number {
    const route = this.publisher.route(exchange, key);
    if (route instanceof Refusal) throw route;
    const before = this.count;
    while (this.count - before < count && this.flow.at(-1) !== false) {
      const body = `${++this.count}`.padEnd(BODY_BYTES);
      this.publisher.publish(route, message(exchange, key, { deliveryMode: 1, body }), this.count);
    }
    return this.count - before;
  }

  /** Publishes messages that the node has read before it could pause the client. */
  burst(count: number, key: string): void {
    for (let i = 0; i < count; i++) {
      this.flow.length = 0;
      this.send(1, key);
    }
  }
}

async function scene(keptBytesMax = 32 * MIB) {
  const two = new TwoBrokers({ keptBytesMax, windowBytesMax: 100 * MIB });
  const worldOf = (name: string) => (name.startsWith('far') ? two.a : two.b);
  const declare = (name: string, table = {}) =>
    worldOf(name)
      .session()
      .declareQueue(queueRequest(name, { isDurable: true, arguments: tableOf(table) }));
  const bind = (destination: string, source: string, routingKey = '') =>
    two.b.session().bind({ source, destination, destinationKind: 'queue', routingKey, arguments: [] });
  await declare('far');
  await declare('near');
  two.settle();
  two.cut();
  /** Lets enough time pass for a queue to count as stalled. */
  const wait = (): void => {
    two.settle();
    for (let i = 0; i < 4; i++) two.pass(CHECK_INTERVAL_MS);
  };
  return {
    ...{ two, declare, bind, wait },
    status: (name: string) => worldOf(name).broker.topology.vhosts.get('/')!.queues.get(name)!.queue.status(),
    end(): void {
      for (const type of ['node-down', 'end-life'] as const) two.apply({ type, nodeId: NODE_A, incarnation: 1 });
      wait();
    },
    bringBack(): void {
      two.apply({ type: 'node-up', nodeId: NODE_A, incarnation: 1 });
      two.connect();
      wait();
    },
    /** Returns a publisher with `count` messages for the stalled queue, or fewer if it was paused. */
    stall(count: number, key = 'far', exchange = ''): Sender {
      const sender = new Sender(two);
      sender.send(count, key, exchange);
      wait();
      sender.send(count - sender.count, key, exchange);
      return sender;
    },
  };
}

for (const listeners of [1, 40]) {
  test(`a fanout continues although ${listeners} of its queues are silent`, async () => {
    const { two, declare, bind, stall, status } = await scene();
    for (const name of ['near', ...Array.from({ length: listeners }, (_, i) => `far-${i}`)]) {
      await declare(name);
      await bind(name, 'amq.fanout');
    }
    stall(2000, '', 'amq.fanout');
    two.settle();
    assert.equal(status('near').ready, 2000);
  });
}

test('a fast publisher is paused at half of the limit, names the queue, and leaves room for others', async () => {
  const { two, stall } = await scene(8 * MIB);
  const fast = stall(Infinity);
  const bytes = fast.count * BODY_BYTES;
  assert.ok(bytes > 3 * MIB && bytes < 4 * MIB, `${bytes} bytes`);
  assert.equal(
    fast.publisher.pauseReason,
    "back-pressure from queue 'far' in vhost '/' on node 'rabbit@node-a', which cannot be reached",
  );
  assert.equal(new Sender(two).send(500, 'far'), 500);
});

for (const ending of ['returns', 'has ended'] as const) {
  test(`all publishers together stay within the limit, which is free again when the node ${ending}`, async () => {
    const { two, stall, wait } = await scene(4 * MIB);
    const fill = (): number[] => Array.from({ length: 20 }, () => stall(Infinity).count);
    const counts = fill();
    assert.ok(counts.reduce((sum, count) => sum + count) * BODY_BYTES < 5 * MIB);
    const events = ending === 'returns' ? [] : (['node-down', 'end-life', 'node-up'] as const);
    for (const type of events) two.apply({ type, nodeId: NODE_A, incarnation: 1 });
    two.connect();
    wait();
    two.cut();
    assert.deepEqual(fill(), counts);
  });
}

test('the queue catches up in small steps and in order, while its publisher continues', async () => {
  const { two, stall, status } = await scene();
  const sender = stall(4000);
  two.connect();
  let [largestStep, addedEarly] = [0, 0];
  for (let round = 0; round < 30; round++) {
    const { ready } = status('far');
    while (two.networkB.step() || two.networkA.step());
    if (ready > 0) {
      const added = sender.send(Infinity, 'far');
      if (ready < 4000) addedEarly += added;
    }
    two.turns();
    largestStep = Math.max(largestStep, status('far').ready - ready);
  }
  two.settle();
  assert.ok(largestStep * BODY_BYTES <= MIB && addedEarly > 1000, `${largestStep}, ${addedEarly}`);
  const reader = new Client(two.a);
  reader.subscribe({ isAutoAck: true }, reader.queue('far'));
  two.settle();
  const numbers = Array.from({ length: sender.count }, (_, i) => i + 1);
  assert.deepEqual(reader.bodies.map(Number), numbers);
  assert.deepEqual(
    sender.done,
    numbers.map((token) => [token, true]),
  );
  assert.ok(!reader.deliveries.some(({ isRedelivered }) => isRedelivered));
  assert.ok(sender.send(Infinity, 'far') * BODY_BYTES <= MIB, 'the usual limit applies again');
});

for (const request of ['count', 'transaction'] as const) {
  test(`a ${request} takes the kept publishes along`, async () => {
    const { two, stall, status } = await scene();
    const sender = stall(2000);
    const client = new Client(two.b);
    two.connect();
    while (status('far').ready === 0) {
      two.turns();
      while (two.networkB.step() || two.networkA.step());
    }
    sender.publisher.setKind('transaction');
    if (request === 'count') client.queue('far').counts(client, 1);
    else sender.send(1, 'far');
    two.b.endTurns();
    while (two.networkB.step());
    assert.equal(status('far').ready, sender.count);
  });
}

test('messages without confirms wait for an ended node in half of the limit, and never pause their publisher', async () => {
  const { two, declare, end, bringBack, status } = await scene(8 * MIB);
  await declare('far-expiring', { 'x-message-ttl': 60_000 });
  end();
  const sender = new Sender(two, 'unconfirmed');
  new Sender(two).send(5000, 'far');
  assert.deepEqual([sender.send(10, 'far-expiring'), sender.send(5000, 'far')], [10, 5000]);
  sender.publisher.close();
  end();
  bringBack();
  const { readyBytes } = status('far');
  assert.ok(readyBytes > 3 * MIB && readyBytes < 4 * MIB, `${readyBytes} bytes`);
  assert.equal(status('far-expiring').ready, 10);
});

test('a message whose time to live ends while its node is away is dropped, unless it would be a dead letter', async () => {
  const { two, declare, end, bringBack, status } = await scene();
  await declare('far-brief', { 'x-message-ttl': 5000 });
  await declare('far-delay', { 'x-message-ttl': 5000, 'x-dead-letter-exchange': 'amq.fanout' });
  end();
  const sender = new Sender(two, 'unconfirmed');
  for (const name of ['far-brief', 'far-delay']) sender.send(3, name);
  two.pass(4000);
  sender.send(1, 'far-brief');
  two.pass(2000);
  bringBack();
  assert.deepEqual([status('far-brief').ready, status('far-delay').ready], [1, 3]);
  assert.equal(two.b.broker.waitingMemory.usedBytes, 0);
});

test('publishers that wait for an ended node share the limit, and one that closes frees its share', async () => {
  const { two, end, bringBack, status, wait } = await scene(8 * MIB);
  const mover = () => new Sender(two, 'link');
  const staying = mover();
  staying.send(1, 'far');
  end();
  const counts = [1, 2].map(() => {
    const leaving = mover();
    leaving.send(Infinity, 'far');
    leaving.publisher.close();
    wait();
    return leaving.count;
  });
  assert.ok(counts[0] === counts[1] && counts[0]! * BODY_BYTES < 4 * MIB, `${counts}`);
  staying.send(1, 'far');
  bringBack();
  assert.deepEqual([status('far').ready, staying.done.flat()], [2, [1, true, 2, true]]);
});

for (const [what, key] of [
  ['queue', 'far'],
  ['stream', 'far-stream'],
] as const) {
  test(`clients that give up on a silent ${what} and connect again stay within the limit`, async () => {
    const { two, declare, bringBack, status, wait } = await scene(4 * MIB);
    two.connect();
    await declare('far-stream', { 'x-queue-type': 'stream' });
    two.settle();
    two.cut();
    for (let round = 0; round < 10; round++) {
      const senders = Array.from({ length: 20 }, () => new Sender(two));
      for (const sender of senders) sender.burst(20, key);
      wait();
      for (const { publisher } of senders) publisher.close();
      assert.ok(two.b.broker.waitingMemory.usedBytes < 5 * MIB);
    }
    assert.equal(two.b.notes.filter((note) => note.includes('unconfirmed messages are discarded')).length, 1);
    if (what === 'stream') return; // these brokers have no storage for streams
    bringBack();
    const { ready } = status(key);
    assert.ok(ready * BODY_BYTES > 3 * MIB && ready * BODY_BYTES < 6 * MIB, `${ready} messages`);
    assert.equal(two.b.broker.waitingMemory.usedBytes, 0);
  });
}

test('messages without confirms that were on their way when the node ended wait too, and keep their order', async () => {
  const { two, end, bringBack } = await scene();
  const sender = new Sender(two, 'unconfirmed');
  two.connect();
  two.settle();
  sender.send(5, 'far'); // sent, but lost with the link
  two.cut();
  sender.send(5, 'far');
  end();
  sender.send(5, 'far');
  assert.equal(sender.done.length, 10, 'none of them counts as pending');
  sender.publisher.close();
  end();
  assert.deepEqual(two.b.broker.windDown.describeLosses(), [
    "queue 'far' in vhost '/': this node stops, and discards 15 unconfirmed messages",
  ]);
  bringBack();
  assert.deepEqual(two.b.broker.windDown.describeLosses(), []);
  const reader = new Client(two.a);
  reader.subscribe({ isAutoAck: true }, reader.queue('far'));
  two.settle();
  assert.deepEqual(
    reader.bodies.map(Number),
    Array.from({ length: 15 }, (_, i) => i + 1),
  );
  assert.equal(two.b.broker.waitingMemory.usedBytes, 0);
});

test('clients that have left unnoticed stay within a quarter above the limit, and further ones get a nack', async () => {
  const { two, wait, stall } = await scene(4 * MIB);
  const early = stall(10);
  const senders = Array.from({ length: 200 }, () => new Sender(two));
  for (const sender of senders) sender.burst(20, 'far');
  wait();
  assert.ok(two.b.broker.waitingMemory.usedBytes < 5.1 * MIB);
  assert.deepEqual(early.done, []);
  const late = new Sender(two);
  assert.equal(
    late.publisher.publish(late.publisher.route('', 'far') as Route, message('', 'far'), 1),
    PublishResult.rejected,
  );
  assert.equal(two.b.notes.filter((note) => note.includes('unconfirmed messages are discarded')).length, 1);
});

/** The link is up and both nodes are healthy, but the queue's answers are late. The account is overrun. */
async function slowScene(key: string) {
  const parts = await scene(4 * MIB);
  const { two } = parts;
  two.connect();
  await parts.declare('far-stream', { 'x-queue-type': 'stream' });
  two.settle();
  const pass = (ms: number): void => {
    two.turns();
    for (let left = ms; left > 0; left -= CHECK_INTERVAL_MS) {
      two.b.clock.nowMs += CHECK_INTERVAL_MS;
      two.b.broker.advance(two.b.clock.nowMs);
      two.turns();
    }
  };
  new Sender(two).burst(600, key);
  pass(1000);
  const senders = Array.from({ length: 200 }, () => new Sender(two));
  for (const sender of senders) sender.burst(20, key);
  pass(1000);
  const publishOne = (): PublishResult => {
    const { publisher } = new Sender(two);
    return publisher.publish(publisher.route('', key) as Route, message('', key), 1);
  };
  return { ...parts, pass, publishOne };
}

test('a queue that is only slow pauses its publishers, and refuses or drops nothing', async () => {
  const { two, pass, status } = await slowScene('far');
  assert.ok(two.b.broker.waitingMemory.of('/').isOverrun);
  assert.equal(new Sender(two).send(10, 'far'), 1);
  const leaving = new Sender(two, 'unconfirmed');
  leaving.send(1, 'far');
  leaving.publisher.close();
  pass(1000);
  two.settle();
  assert.equal(status('far').ready, 600 + 200 * 20 + 2);
  assert.deepEqual([two.b.notes, two.b.broker.waitingMemory.usedBytes], [[], 0]);
});

for (const key of ['far', 'far-stream']) {
  for (const cause of ['loses its link', 'gives no answer for very long'] as const) {
    test(`the slow queue ${key} refuses surplus messages only when it ${cause}`, async () => {
      const { two, pass, publishOne } = await slowScene(key);
      assert.equal(publishOne(), PublishResult.pending);
      if (cause === 'loses its link') two.cut();
      pass(cause === 'loses its link' ? CHECK_INTERVAL_MS : SLOW_MS_MAX);
      assert.equal(publishOne(), PublishResult.rejected);
    });
  }
}

test('connected clients without confirms lose nothing for a silent queue, however many they are', async () => {
  const { two, wait, bringBack, status } = await scene(4 * MIB);
  const senders = Array.from({ length: 200 }, () => new Sender(two, 'unconfirmed'));
  for (const sender of senders) sender.send(1, 'far');
  wait();
  two.b.broker.waitingMemory.of('/').add(5 * MIB);
  for (let i = 0; i < 10; i++) new Sender(two, 'unconfirmed').send(1, 'far');
  two.b.broker.waitingMemory.of('/').add(-5 * MIB);
  bringBack();
  assert.equal(status('far').ready, 210);
});

test('a client that is paused for a silent queue is probed only if its close would free memory', async () => {
  const { two, wait, stall } = await scene(4 * MIB);
  const probes = { early: 0, late: 0 };
  Object.assign(stall(2000), { probe: () => probes.early++ });
  for (let i = 0; i < 20; i++) stall(2000);
  two.b.broker.waitingMemory.of('/').add(MIB);
  const late = Object.assign(new Sender(two, 'unconfirmed'), { probe: () => probes.late++ });
  assert.equal(late.send(10, 'far'), 1);
  wait();
  assert.ok(probes.early === 0 && probes.late >= 2, 'the second write to a client that has left fails');
  two.b.broker.waitingMemory.of('/').add(-MIB);
});

test('explain names the state in which a line waits', async () => {
  const { two, wait, end, bringBack } = await scene();
  const sender = new Sender(two, 'link');
  const { writer } = sender.publisher as unknown as { writer: Waiter };
  const states = [() => sender.send(1, 'far'), wait, end, bringBack].map((step) => {
    step();
    return /^queue 'far' .*\((.*)\)$/.exec(writer.stuckQueue ?? '')?.[1];
  });
  assert.deepEqual(states, ['awaiting leader', 'stalled', 'down', undefined]);
});

test('the end of an exclusive queue rejects only the messages that no other queue has taken', async () => {
  const { two, bind, stall, end } = await scene();
  for (const name of ['own-1', 'own-2']) {
    const session = two.a.session();
    await session.declareQueue(queueRequest(name, { isExclusive: true }));
    for (const source of ['amq.fanout', 'amq.direct'])
      await session.bind({ source, destination: name, destinationKind: 'queue', routingKey: '', arguments: [] });
  }
  await bind('near', 'amq.fanout');
  const senders = [stall(1, '', 'amq.fanout'), stall(1, '', 'amq.direct')];
  end();
  assert.deepEqual(
    senders.map(({ done }) => done.flat()),
    [
      [1, true],
      [1, false],
    ],
  );
});

const expiringTo = (key: string) => ({
  'x-message-ttl': 1,
  'x-dead-letter-exchange': '',
  'x-dead-letter-routing-key': key,
});

test('a queue whose dead letters wait for a silent target stops no other queue, and loses none', async () => {
  const { two, declare, stall, status, wait } = await scene(4 * MIB);
  await declare('failing', expiringTo('far'));
  await declare('retry', expiringTo('near'));
  stall(3000, 'failing');
  stall(100, 'retry');
  assert.equal(status('near').ready, 100);
  assert.deepEqual([status('failing').ready, status('failing').unsettled], [0, 3000]);
  assert.match(status('failing').deadLettersWaitFor!, /^queue 'far' in vhost '\/' on node 'rabbit@node-a'/);
  assert.equal(status('retry').deadLettersWaitFor, undefined);
  two.connect();
  wait();
  assert.deepEqual([status('far').ready, status('failing').deadLettersWaitFor], [3000, undefined]);
});

test('the dead letters of one queue reach a healthy target while another target is silent', async () => {
  const { declare, bind, stall, status } = await scene();
  await declare('retry', { 'x-message-ttl': 1, 'x-dead-letter-exchange': '' });
  await bind('retry', 'amq.fanout');
  stall(3000, 'far', 'amq.fanout');
  stall(100, 'near', 'amq.fanout');
  assert.deepEqual([status('near').ready, status('retry').unsettled], [100, 3000]);
});

test('events reach a healthy queue although a silent one has used its share', async () => {
  const { two, bind, status, wait } = await scene(MIB);
  for (const name of ['far', 'near']) await bind(name, 'amq.fanout');
  const announcer = two.b.broker.createAnnouncer();
  const messages = () => [{ routingKey: '', properties: {}, body: Buffer.alloc(100_000) }];
  for (let i = 0; i < 50; i++) {
    announcer.announce({ vhost: '/', exchange: 'amq.fanout', messages });
    wait();
  }
  two.connect();
  wait();
  assert.equal(status('near').ready, 50);
  assert.ok(status('far').readyBytes < 2 * MIB);
});

const troubles = {
  'has ended': ({ end }: Awaited<ReturnType<typeof scene>>) => end(),
  'has an alarm': ({ two }: Awaited<ReturnType<typeof scene>>) => {
    two.connect();
    two.b.broker.peerAlarms.set({ nodeId: NODE_A, name: 'a', kind: 'disc' }, { memory: true, disk: false });
  },
};

for (const [trouble, arrange] of Object.entries(troubles)) {
  for (const overflow of ['drop-head', 'reject-publish-dlx']) {
    test(`no dead letter of ${overflow} is lost while the node of its target ${trouble}`, async () => {
      const stage = await scene(4 * MIB);
      const { two, declare, stall, status, bringBack, wait } = stage;
      await declare('short', { ...expiringTo('far'), 'x-message-ttl': 1e9, 'x-max-length': 0, 'x-overflow': overflow });
      arrange(stage);
      const sender = stall(1, 'short');
      for (let i = 0; i < 50; i++) {
        sender.send(100, 'short');
        wait();
      }
      // Refused messages are not in the queue, so only a pause of their publisher limits them.
      assert.equal(sender.count === 5001, overflow === 'drop-head');
      two.b.broker.peerAlarms.set({ nodeId: NODE_A, name: 'a', kind: 'disc' }, { memory: false, disk: false });
      if (trouble === 'has ended') bringBack();
      for (let i = 0; i < 3; i++) wait();
      assert.deepEqual(
        [status('far').ready, status('short').unsettled, sender.flow.at(-1) ?? true],
        [sender.count, 0, true],
      );
    });
  }

  test(`the dead letters of an exclusive queue outlast it in half of the limit, while their target ${trouble}`, async () => {
    for (const count of [20, 5000]) {
      const stage = await scene(16 * MIB);
      const { two, stall, status, bringBack, wait } = stage;
      const owner = two.b.session();
      await owner.declareQueue(queueRequest('own', { isExclusive: true, arguments: tableOf(expiringTo('far')) }));
      arrange(stage);
      const sender = stall(1, 'own');
      while (sender.count < count) {
        assert.ok(sender.send(Math.min(500, count - sender.count), 'own') > 0);
        wait();
      }
      assert.deepEqual([status('own').ready, status('own').unsettled], [0, count]);
      await owner.close();
      two.b.broker.peerAlarms.set({ nodeId: NODE_A, name: 'a', kind: 'disc' }, { memory: false, disk: false });
      if (trouble === 'has ended') bringBack();
      for (let i = 0; i < 3; i++) wait();
      const { ready, readyBytes } = status('far');
      assert.ok(count === 20 ? ready === 20 : readyBytes > 4 * MIB && readyBytes < 8 * MIB, `${ready} of ${count}`);
    }
  });
}
