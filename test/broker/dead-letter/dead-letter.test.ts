/**
 * Dead-lettering between fake queues: content of the copy, routing keys, the answer to the source, cycles, chains and
 * limits.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { DeathReason } from '../../../node/broker/meters/drops.ts';
import { PublishOutcome } from '../../../node/broker/queue/queue.ts';
import { type FieldTable, type FieldValue, findField } from '../../../proto/amqp091/field-table.ts';
import { decodeProperties } from '../../../proto/amqp091/properties.ts';
import type { Message } from '../../../proto/entry/message.ts';
import { exchange } from '../../cluster/builders.ts';
import type { FakeQueue } from '../support/fake-queue.ts';
import { type MessageOptions, message } from '../support/messages.ts';
import { queueRequest, World } from '../support/world.ts';

const text = (v: string): FieldValue => ({ t: 'S', v });
const { pending, accepted, rejected, moved, unavailable } = PublishOutcome;

class Graveyard {
  readonly world: World;
  readonly answered: number[] = [];
  readonly held: number[] = [];
  private token = 0;

  constructor() {
    this.world = new World();
  }

  async queue(
    name: string,
    exchange: string | null = null,
    routingKey: string | null = null,
    more: FieldTable = [],
  ): Promise<FakeQueue> {
    const table = [...more];
    if (exchange !== null) table.push(['x-dead-letter-exchange', text(exchange)]);
    if (routingKey !== null) table.push(['x-dead-letter-routing-key', text(routingKey)]);
    await this.world.session().declareQueue(queueRequest(name, { arguments: table }));
    return this.world.queue(name);
  }

  /** Declares a queue with the strategy at-most-once. */
  dropping(name: string, exchange: string, routingKey: string | null = null): Promise<FakeQueue> {
    this.world.policies.byName.set(name, { 'dead-letter-strategy': 'at-most-once' });
    return this.queue(name, exchange, routingKey);
  }

  async bind(source: string, destination: string, routingKey: string): Promise<void> {
    const request = { source, destinationKind: 'queue', destination, routingKey, arguments: [] } as const;
    await this.world.session().bind(request);
  }

  pass(ms: number): void {
    this.world.clock.nowMs += ms;
    this.world.broker.advance(this.world.clock.nowMs);
    this.world.endTurns();
  }

  die(queue: FakeQueue, dead: Message, reason: DeathReason = 'rejected', isSecond = false): void {
    const sink = {
      onDeadLettered: (token: number) => this.answered.push(token),
      onDeadLetterHeld: (token: number) => this.held.push(token),
      hasHeld: false,
      excess: 0,
      isWitnessed: true,
      shortageFor: () => null,
      isWaitingFor: () => true,
      onDeadLetterRoom: () => {},
    };
    const token = ++this.token;
    this.world.context!.deadLetters.publish({
      queue,
      message: dead,
      reason,
      isSecond,
      sink,
      token,
      deliveryCount: 0,
      hold: null,
      sinceMs: null,
    });
  }
}

const dying = (options: MessageOptions = {}) => message('x', 'k', options);
const bodiesOf = (queue: FakeQueue) => queue.taken.map((taken) => taken.message.body().toString());
const headersOf = (m: Message): FieldTable =>
  decodeProperties(m.bytes, m.propertiesStart, m.propertiesEnd).headers ?? [];

test('behaviours 131, 133 and 136: the copy has death headers and no expiration, and is otherwise unchanged', async () => {
  const yard = new Graveyard();
  const source = await yard.queue('source', '', 'target');
  const target = await yard.queue('target');
  yard.die(source, dying({ expiration: '20', deliveryMode: 2, priority: 3, contentType: 'text/plain', body: 'b' }));
  const copy = target.taken[0]!.message;
  const properties = decodeProperties(copy.bytes, copy.propertiesStart, copy.propertiesEnd);
  assert.deepEqual([copy.address.exchange, copy.address.routingKey], ['', 'target']);
  assert.deepEqual([copy.isPersistent, copy.priority, copy.expirationMs, copy.body().toString()], [true, 3, -1, 'b']);
  assert.deepEqual([properties.expiration, properties.contentType, properties.priority], [null, 'text/plain', 3]);
  assert.deepEqual(
    headersOf(copy).map(([name]) => name),
    [
      'x-death',
      ...['first', 'last'].flatMap((death) =>
        ['exchange', 'queue', 'reason'].map((fact) => `x-${death}-death-${fact}`),
      ),
    ],
  );
  assert.deepEqual(yard.answered, [1]);
});

test('a dead letter that may have been sent before is marked as redelivered', async () => {
  const yard = new Graveyard();
  const source = await yard.queue('source', '', 'target');
  const target = await yard.queue('target');
  for (const isSecond of [false, true]) yard.die(source, dying(), 'rejected', isSecond);
  assert.deepEqual(
    target.taken.map((taken) => taken.message.isRepeated),
    [false, true],
  );
});

test('behaviour 133: without a dead-letter routing key the original keys are used, CC and BCC included', async () => {
  const yard = new Graveyard();
  const source = await yard.queue('source', 'amq.direct');
  const targets = await Promise.all(['t1', 't2', 't3'].map((name) => yard.queue(name)));
  await yard.bind('amq.direct', 't1', 'k');
  await yard.bind('amq.direct', 't2', 'cc');
  await yard.bind('amq.direct', 't3', 'bcc');
  const copies = (key: string): FieldValue => ({ t: 'A', v: [text(key)] });
  yard.die(
    source,
    dying({
      headers: [
        ['CC', copies('cc')],
        ['BCC', copies('bcc')],
      ],
      body: 'b',
    }),
  );
  assert.deepEqual(targets.map(bodiesOf), [['b'], ['b'], ['b']]);
  const keyed = await yard.queue('keyed', 'amq.direct', 'k');
  yard.die(keyed, dying({ headers: [['CC', copies('cc')]], body: 'c' }));
  assert.deepEqual(targets.map(bodiesOf), [['b', 'c'], ['b'], ['b']]);
  assert.equal(new Map(headersOf(targets[0]!.taken[1]!.message)).get('CC'), undefined);
});

test('behaviour 135: with at-most-once, a message is dropped if its dead-letter exchange is missing, or routes to no queue', async () => {
  const yard = new Graveyard();
  for (const queue of [
    await yard.dropping('a', 'missing'),
    await yard.dropping('b', 'amq.direct', 'nobody'),
    await yard.dropping('d', 'amq.direct', 'x'.repeat(300)),
  ]) {
    yard.die(queue, dying());
  }
  assert.deepEqual(yard.answered, [1, 2, 3]);
});

test('dropped dead letters are counted, and each reason is logged', async () => {
  const yard = new Graveyard();
  const lonely = await yard.dropping('lonely', 'missing');
  const circle = await yard.queue('circle', '', 'circle');
  const long = await yard.dropping('long', 'amq.direct', 'x'.repeat(300));
  for (const queue of [lonely, circle, long, circle]) yard.die(queue, dying(), 'expired');
  assert.deepEqual(
    [lonely, circle, long].map((queue) => queue.counters.deadLettersLost),
    [1, 2, 1],
  );
  yard.pass(1000);
  assert.deepEqual(yard.world.notes.toSorted(), [
    "dropped 1 message (dead letters: the routing key is longer than 255 bytes): queue 'long' in vhost '/'",
    "dropped 1 message (dead letters: their exchange does not exist): queue 'lonely' in vhost '/'",
    "dropped 2 messages (dead letters: they go round in a circle): queue 'circle' in vhost '/'",
  ]);
});

test('with at-most-once, dead letters to an exchange of an unknown type are dropped, and the operator is told why', async () => {
  const yard = new Graveyard();
  yard.world.metadata.apply({
    type: 'declare-exchange',
    exchange: exchange({ name: 'later', type: 'x-unknown' }),
  });
  yard.die(await yard.dropping('source', 'later'), dying(), 'expired');
  assert.deepEqual(yard.answered, [1]);
  yard.pass(1000);
  assert.deepEqual(yard.world.notes, [
    "cannot route message through exchange 'later' in vhost '/': exchange type 'x-unknown' not found",
    "dropped 1 message (dead letters: the type of an exchange that they go through is missing on this node, or has failed): queue 'source' in vhost '/'",
  ]);
});

test('behaviour 135: a queue that dead-letters to itself keeps rejected messages and drops expired ones', async () => {
  const yard = new Graveyard();
  const queue = await yard.queue('self', '', 'self');
  yard.die(queue, dying({ body: 'expired' }), 'expired');
  assert.deepEqual(bodiesOf(queue), []);
  yard.die(queue, dying({ body: 'rejected' }), 'rejected');
  yard.die(queue, queue.taken[0]!.message, 'rejected');
  assert.deepEqual(bodiesOf(queue), ['rejected', 'rejected']);
  assert.deepEqual(yard.answered, [1, 2, 3]);
});

test('the source queue is notified only when every target has the dead letter', async () => {
  const yard = new Graveyard();
  const source = await yard.queue('source', 'amq.fanout');
  const [a, b] = [await yard.queue('a'), await yard.queue('b')];
  for (const queue of [a, b]) {
    queue.outcomes = [pending];
    await yard.bind('amq.fanout', queue.definition.name, '');
  }
  yard.die(source, dying());
  a.answerPublish(accepted);
  assert.deepEqual(yard.answered, []);
  b.answerPublish(accepted);
  assert.deepEqual(yard.answered, [1]);
});

test("with at-most-once, a dead letter is dropped if its target refuses it, and retried if the target's leader has moved", async () => {
  const yard = new Graveyard();
  const source = await yard.dropping('source', '', 'target');
  const target = await yard.queue('target');
  target.outcomes = [rejected];
  yard.die(source, dying());
  yard.pass(1000);
  assert.deepEqual([yard.answered, source.counters.deadLettersLost, yard.world.notes.length], [[1], 1, 1]);
  target.outcomes = [moved, accepted];
  yard.die(source, dying({ body: 'again' }));
  assert.deepEqual(yard.answered, [1]);
  yard.world.endTurns();
  assert.deepEqual([bodiesOf(target), yard.answered], [['again'], [1, 2]]);
});

test('dead letters wait for a target without a leader, and unanswered ones are resent as redelivered', async () => {
  const yard = new Graveyard();
  const source = await yard.queue('source', '', 'target');
  const target = await yard.queue('target');
  target.outcomes = [pending, unavailable, accepted];
  yard.die(source, dying({ body: '1' }));
  yard.die(source, dying({ body: '2' }));
  target.answerPublish(unavailable); // its leader has died
  assert.deepEqual(yard.answered, []);
  yard.world.endTurns();
  assert.deepEqual(yard.answered, [1, 2]);
  const last = target.taken.slice(-2).map(({ message }) => [message.body().toString(), message.isRepeated]);
  assert.deepEqual(last, [
    ['1', true],
    ['2', false],
  ]);
});

test('one dead letter waits in memory for a target without a leader, and the source holds the others', async () => {
  const yard = new Graveyard();
  const source = await yard.queue('source', '', 'target');
  const target = await yard.queue('target');
  target.outcomes = [unavailable];
  for (let i = 0; i < 4; i++) yard.die(source, dying());
  yard.world.endTurns();
  assert.deepEqual([yard.answered, yard.held, source.counters.deadLettersLost], [[], [2, 3, 4], 0]);
});

// Each queue drops a message while it accepts one. Recursion would need about 20,000 stack frames.
test('a chain of overflowing queues does not grow the stack', async () => {
  const yard = new Graveyard();
  const length = 4000;
  const queues: FakeQueue[] = [];
  for (let i = 0; i < length; i++) queues.push(await yard.queue(`q${i}`, '', `q${i + 1}`));
  for (const queue of queues) queue.onPublish = () => yard.die(queue, dying(), 'maxlen');
  yard.die(queues[0]!, dying({ body: 'falls' }), 'maxlen');
  assert.equal(queues.filter((queue) => queue.taken.length === 1).length, length - 1);
  assert.deepEqual([yard.answered.length, yard.held.length], [length - 1, 1]); // the last queue has no target
});

for (const [what, tailCount, cycleCount, padding] of [
  ['many queues', 0, 600, 0],
  ['many queues that others lead to', 300, 300, 0],
  ['queues with long names', 100, 200, 250],
] as const) {
  test(`a message with a full x-death passes a cycle of ${what}, and is dropped within the second round`, async () => {
    const yard = new Graveyard();
    const count = tailCount + cycleCount;
    const nameOf = (i: number): string => `q${i < count ? i : tailCount}`.padEnd(padding, '-');
    const queues: FakeQueue[] = [];
    for (let i = 0; i < count; i++) queues.push(await yard.queue(nameOf(i), '', nameOf(i + 1)));
    for (const queue of queues) {
      queue.onPublish = ({ message: m }) => void (queue.taken.length < 3 && yard.die(queue, m, 'maxlen'));
    }
    yard.die(queues[0]!, dying(), 'maxlen');
    assert.ok(queues.slice(1).every(({ taken }) => taken.length === 1 || taken.length === 2));
  });
}

for (const limit of ['x-message-ttl', 'x-max-length', 'x-max-length-bytes']) {
  test(`a dead letter without room for x-death keeps its headers, and is dropped only where ${limit} could make it cycle`, async () => {
    const yard = new Graveyard();
    const limited: FieldTable = [[limit, { t: 'I', v: 1000 }]];
    const source = await yard.queue('source', 'amq.fanout', null, limited);
    const targets = [await yard.queue('last', null, null, limited), await yard.queue('unlimited', 'amq.fanout')];
    for (const name of ['source', 'last', 'unlimited']) await yard.bind('amq.fanout', name, '');
    const many: FieldValue = { t: 'A', v: Array.from({ length: 16_380 }, () => ({ t: 't', v: true }) as const) };
    for (const reason of ['expired', 'rejected'] as const)
      yard.die(source, dying({ headers: [['many', many]], body: reason }), reason);
    yard.die(source, targets[0]!.taken[0]!.message, 'expired');
    assert.deepEqual([bodiesOf(source), yard.answered], [['rejected'], [1, 2, 3]]);
    for (const target of targets) {
      assert.deepEqual(bodiesOf(target), ['expired', 'rejected', 'expired']);
      assert.deepEqual(headersOf(target.taken[0]!.message), [['many', many]]);
    }
  });

  test(`a dead letter without room for x-death enters a queue with ${limit} once after each publish or rejection`, async () => {
    const yard = new Graveyard();
    const limited: FieldTable = [[limit, { t: 'I', v: 1000 }]];
    const [work, retry] = [
      await yard.queue('work', '', 'retry', limited),
      await yard.queue('retry', '', 'work', limited),
    ];
    const many: FieldValue = { t: 'A', v: Array.from({ length: 16_380 }, () => ({ t: 't', v: true }) as const) };
    const counts = (): number[] => [work.taken.length, retry.taken.length];
    yard.die(retry, dying({ headers: [['many', many]] }), 'expired');
    assert.deepEqual(counts(), [1, 0]);
    yard.die(work, work.taken[0]!.message, 'rejected');
    yard.die(retry, retry.taken[0]!.message, 'expired');
    assert.deepEqual(counts(), [2, 1]);
    yard.die(work, work.taken[1]!.message, 'maxlen');
    assert.deepEqual(counts(), [2, 1], 'the cycle ends');
  });
}

test('a policy change redirects dead letters', async () => {
  const yard = new Graveyard();
  const source = await yard.queue('source');
  const target = await yard.queue('target');
  yard.die(source, dying());
  yard.world.policies.byName.set('source', { 'dead-letter-exchange': '', 'dead-letter-routing-key': 'target' });
  yard.world.metadata.apply({
    type: 'put-policy',
    isOperator: false,
    policy: { vhost: '/', name: 'p', pattern: '.*', applyTo: 'all', definition: {}, priority: 0 },
  });
  yard.die(source, dying({ body: 'second' }));
  assert.deepEqual(bodiesOf(target), ['second']);
});

/** Returns the count of the newest x-death entry. */
function countIn(headers: FieldTable): unknown {
  const deaths = findField(headers, 'x-death');
  const newest = deaths?.t === 'A' ? deaths.v[0] : undefined;
  const count = newest?.t === 'F' ? findField(newest.v, 'count') : null;
  return count !== null && 'v' in count ? count.v : null;
}

/** Creates a chain of queues in which messages expire from one into the next. A client reads the last queue. */
async function delays(yard: Graveyard): Promise<(headers: FieldTable) => FieldTable | null> {
  const chain: FakeQueue[] = [];
  for (const [name, next] of [
    ['long', 'short'],
    ['short', 'shortest'],
    ['shortest', 'work'],
  ] as const) {
    chain.push(await yard.queue(name, '', next));
  }
  const work = await yard.queue('work');
  return (headers) => {
    let dead: Message | undefined = dying({ headers });
    for (const [i, queue] of chain.entries()) {
      if (dead === undefined) return null;
      yard.die(queue, dead, 'expired');
      dead = (chain[i + 1] ?? work).taken.pop()?.message;
    }
    return dead === undefined ? null : headersOf(dead);
  };
}

test('a message that a client republishes with its x-death header is delayed again, and its counts keep rising', async () => {
  const yard = new Graveyard();
  const delay = await delays(yard);
  const first = delay([]);
  assert.ok(first !== null);
  let headers = first;
  for (let count = 2; count <= 6; count++) {
    const next = delay(headers);
    assert.ok(next !== null, `retry ${count} arrives`);
    assert.equal(countIn(next), count);
    headers = next;
  }
});

test('a cycle is detected regardless of the x-death header that a client has published', async () => {
  const yard = new Graveyard();
  const [one, two] = [await yard.queue('one', '', 'two'), await yard.queue('two', '', 'one')];
  const rejected = ['one', 'two'].map((name): FieldValue => {
    return {
      t: 'F',
      v: [
        ['queue', text(name)],
        ['reason', text('rejected')],
      ],
    };
  });
  for (const headers of [[], [['x-death', { t: 'A', v: rejected }] as const]]) {
    yard.die(one, dying({ headers }), 'expired');
    const copy = two.taken.pop()?.message;
    assert.ok(copy !== undefined);
    yard.die(two, copy, 'expired');
    assert.equal(one.taken.length, 0);
  }
});
