/** Tests the exchange types of plugins: their input, the caching of their routes, and their errors. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { walkRoute } from '../../../node/admin/explain/route/route-walk.ts';
import { Refusal } from '../../../node/broker/base/refusal.ts';
import { FAULT_LINE_INTERVAL_MS } from '../../../node/broker/exchange/fault-log.ts';
import { PublishResult } from '../../../node/broker/front-end/session.ts';
import type { Binding, BindingTable, ExchangeType, Route } from '../../../node/plugin-api/exchange.ts';
import type { FieldTable } from '../../../proto/amqp091/field-table.ts';
import { binding } from '../../cluster/builders.ts';
import { message } from '../support/messages.ts';
import { PluginWorld } from '../support/plugin-world.ts';

type Match = (key: string, route: Route, bindings: readonly Binding[]) => unknown;

const takeAll: Match = (_key, route, bindings) => bindings.map((one) => route.take(one));
const cc = (key: string): FieldTable => [['CC', { t: 'A', v: [{ t: 'S', v: key }] }]];
const boom = (): never => {
  throw new Error('boom');
};

function typeWith(match: Match, more: Partial<BindingTable> = {}): ExchangeType {
  return {
    name: 'x-test',
    createTable() {
      const bindings: Binding[] = [];
      return {
        add: (one) => void bindings.push(one),
        remove: (one) => void bindings.splice(bindings.indexOf(one), 1),
        match: (key, route) => match(key, route, bindings),
        ...more,
      };
    },
  };
}

/** Returns a broker with an exchange `x` of this type, to which the queues `a` and `b` are bound. */
async function worldWith(type: ExchangeType): Promise<[PluginWorld, remove: () => void]> {
  const world = new PluginWorld();
  const remove = world.add(type);
  await world.exchange('x', type.name);
  for (const name of ['a', 'b']) await world.bind('x', name);
  return [world, remove];
}

test('match is called once for a message, and sees its keys, headers, properties and a copy of its body', async () => {
  const seen: unknown[] = [];
  const [world] = await worldWith(
    typeWith((key, route, bindings) => {
      seen.push([key, route.extraRoutingKeys, { ...route.headers }, route.properties.messageId, String(route.body)]);
      route.body.fill(0);
      route.take(bindings[0]!);
    }),
  );
  const headers: FieldTable = [...cc('c'), ['big', { t: 'l', v: '9007199254740993' }], ['raw', { t: 'x', v: '\xff' }]];
  assert.equal(world.send('x', 'k', { headers, messageId: 'id', body: 'text' }), 'a');
  assert.deepEqual(seen, [['k', ['c'], { CC: ['c'], big: 9007199254740993n, raw: Buffer.from([255]) }, 'id', 'text']]);
  assert.equal(String(world.lastSent?.body()), 'text');
});

test('the queues of an unfinished message are unknown if match reads the body', async () => {
  const answers: unknown[] = [];
  for (const part of ['headers', 'body'] as const) {
    const [{ publisher }] = await worldWith(typeWith((...args) => [args[1][part], takeAll(...args)]));
    const route = publisher.route('x', 'k');
    assert.ok(!(route instanceof Refusal));
    answers.push(publisher.wouldBlock!(route, 1e6, message('x', 'k', { body: '' })));
  }
  assert.deepEqual(answers, [false, null]);
});

test('a route is cached only if the table allows it and match uses neither the message nor chance', async () => {
  const cases: readonly [what: string, isCacheable: boolean, use: Match, callsForThree: number][] = [
    ['the default', false, () => {}, 3],
    ['the key', true, () => {}, 1],
    ['the leader', true, (_key, route, [first]) => route.isLocal(first!), 1],
    // One more call tries to fill the cache.
    ['the headers', true, (_key, route) => route.headers, 4],
    ['the properties', true, (_key, route) => route.properties, 4],
    ['the body', true, (_key, route) => JSON.parse(String(route.body)), 4],
    ['chance', true, (_key, route, bindings) => route.takeRandom(bindings), 4],
  ];
  for (const [what, isCacheable, use, callsForThree] of cases) {
    let calls = 0;
    const match: Match = (...args) => [calls++, use(...args), takeAll(...args)];
    const [world] = await worldWith(typeWith(match, isCacheable ? { isCacheable } : {}));
    for (let i = 0; i < 3; i++) assert.equal(world.send('x', 'k', { body: '{}' }), 'a b', what);
    assert.deepEqual([calls, world.notes], [callsForThree, []], what);
  }
});

test('an index finds bindings as a topic or direct exchange does, under the keys that the plugin chose', async () => {
  for (const [kind, forPattern] of [
    ['topic', 'a b'],
    ['direct', 'b'],
  ] as const) {
    const world = new PluginWorld();
    world.add({
      name: 'x-any-case',
      createTable(_exchange, createIndex) {
        const index = createIndex(kind);
        return {
          add: (one) => index.add(one, one.routingKey.toLowerCase()),
          remove: (one) => index.remove(one),
          match: (key, route) => takeAll(key, route, index.find(key.toLowerCase())),
        };
      },
    });
    await world.exchange('x', 'x-any-case');
    assert.equal(world.broker.topology.vhosts.get('/')!.exchanges.get('x')!.hasTopicPermissions, kind === 'topic');
    await world.bind('x', 'a', 'EU.*');
    await world.bind('x', 'b', 'eu.Paris');
    assert.deepEqual([world.send('x', 'eu.PARIS'), world.send('x', 'us.paris')], [forPattern, '']);
    await world.unbind('x', 'b', 'eu.Paris');
    assert.equal(world.send('x', 'eu.PARIS'), kind === 'topic' ? 'a' : '');
  }
});

test('a table gets its bindings in the order of their creation, in whatever order their rows arrive', async () => {
  let names = '';
  const [world] = await worldWith(typeWith((_key, _route, all) => (names = all.map((one) => one.routingKey).join(''))));
  const rows = [3, 1, 2].map((n) => binding({ source: 'x', destination: 'a', routingKey: String(n), order: 100 + n }));
  for (const row of rows) world.metadata.view.put('bindings', row);
  world.broker.onChanges(world.metadata.view.takeChanges());
  world.send('x', 'k');
  assert.equal(names, '123');
});

test('a check refuses an exchange or a binding with its text, and so does a faulty check', async () => {
  const cases: readonly [check: () => unknown, text: string][] = [
    [() => 'no', 'no'],
    [boom, "the check of exchange type 'x-test' failed: boom"],
    [() => false, "the check of exchange type 'x-test' returned a boolean, expected a text or null"],
  ];
  for (const [check, message] of cases) {
    let isChecking = false;
    const checkLater = () => (isChecking ? check() : null) as string | null; // plugins in JavaScript may return anything
    const [world] = await worldWith({ ...typeWith(takeAll), checkExchange: checkLater, checkBinding: checkLater });
    isChecking = true;
    await assert.rejects(world.exchange('y', 'x-test'), { kind: 'precondition-failed', message });
    await assert.rejects(world.bind('x', 'c'), { kind: 'precondition-failed', message });
    await world.exchange('x', 'x-test'); // as in RabbitMQ, a repeated declaration is not checked
    assert.deepEqual([world.send('x', 'k'), world.faults], ['a b', []]);
  }
});

test('a fault in match nacks only that message, and is logged', async () => {
  const cases: readonly [fault: Match, text: string][] = [
    [boom, 'boom'],
    [async () => boom(), 'expected a synchronous function, but it returned a promise'],
    [
      (_key, route, [first]) => route.take({ ...first! }),
      'expected a binding that was added to this table and not removed',
    ],
  ];
  for (const [fault, text] of cases) {
    const match: Match = (key, ...rest) => takeAll(key, ...rest) && (key === 'bad' ? fault(key, ...rest) : null);
    const [world] = await worldWith(typeWith(match, { isCacheable: true }));
    assert.deepEqual([world.send('x', 'bad'), world.send('x', 'good'), world.faults], ['nack', 'a b', []]);
    const line = `cannot route message through exchange 'x' in vhost '/': exchange type 'x-test' failed: ${text}`;
    assert.deepEqual(world.notes, [line]);
  }
});

test('a flood of faults writes one line in ten seconds, which counts the others', async () => {
  const [world] = await worldWith(typeWith(boom));
  for (let i = 0; i < 100; i++) world.send('x', 'k');
  world.clock.nowMs += FAULT_LINE_INTERVAL_MS;
  world.send('x', 'k');
  assert.equal(world.notes.length, 2);
  assert.match(world.notes[1]!, /boom \(99 more routing faults since the previous line\)$/);
});

test('a fault in createTable, add or remove is reported once, and the exchange refuses all messages', async () => {
  const cases: readonly [step: string, type: ExchangeType][] = [
    ['createTable', { name: 'x-test', createTable: boom }],
    ['add', typeWith(takeAll, { add: boom })],
    ['remove', typeWith(takeAll, { remove: boom })],
  ];
  for (const [step, type] of cases) {
    const [world] = await worldWith(type);
    await world.unbind('x', 'a');
    assert.equal(world.send('x', 'k'), 'nack');
    assert.deepEqual(world.faults, [`exchange type 'x-test' failed in ${step} for exchange 'x' in vhost '/': boom`]);
  }
});

test('while its type is missing, an exchange refuses messages on every way, and keeps its bindings', async () => {
  const type = typeWith(takeAll, { isCacheable: true });
  const [world, remove] = await worldWith(type);
  await world.exchange('front', 'direct');
  await world.bind('front', 'x', 'on');
  await world.bind('front', 'near', 'on');
  await world.bind('front', 'near', 'off');
  await world.exchange('empty', 'direct', [['alternate-exchange', { t: 'S', v: 'x' }]]);
  const sendAll = () => [
    world.send('x', 'k'),
    world.send('front', 'on'),
    world.send('front', 'off', { headers: cc('on') }),
    world.send('empty', 'k'),
    world.send('front', 'off'),
  ];
  const working = ['a b', 'a b near', 'a b near', 'a b', 'near'];
  assert.deepEqual(sendAll(), working);

  remove();
  const text = "cannot route message through exchange 'x' in vhost '/': exchange type 'x-test' not found";
  assert.deepEqual(sendAll(), [text, 'nack', 'nack', 'nack', 'near']);
  const vhost = world.broker.topology.vhosts.get('/')!;
  const { queues, fault } = walkRoute(vhost, vhost.exchanges.get('front')!, 'on', null);
  assert.deepEqual([queues, fault], [[], text]);
  // A transaction that began before must fail at its commit.
  const again = world.publisher.routeAgain('x', 'k');
  assert.ok(!(again instanceof Refusal));
  assert.equal(world.publisher.wouldRoute(again, message('x', 'k')), true);
  assert.equal(world.publisher.publish(again, message('x', 'k'), 1000), PublishResult.rejected);

  world.add(type);
  assert.deepEqual(sendAll(), working);
});

test('the alternate exchange does not get a message that its exchange failed to route', async () => {
  const world = new PluginWorld();
  world.add(typeWith((key) => key === 'bad' && boom()));
  await world.exchange('x', 'x-test', [['alternate-exchange', { t: 'S', v: 'amq.fanout' }]]);
  await world.bind('amq.fanout', 'rest');
  assert.deepEqual([world.send('x', 'bad'), world.send('x', 'unbound')], ['nack', 'rest']);
});

test('an invalid type, or a second one with the same name, is refused with the reason', () => {
  const world = new PluginWorld();
  world.add(typeWith(takeAll));
  const cases: readonly [type: object, text: RegExp][] = [
    [typeWith(takeAll), /'x-test' exists already/],
    [{ ...typeWith(takeAll), name: 'topic' }, /'topic': expected a name of x- followed by/],
    [{ name: 'x-empty' }, /'x-empty' has no function createTable/],
  ];
  for (const [type, text] of cases) assert.throws(() => world.add(type as ExchangeType), text);
});
