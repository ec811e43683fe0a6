/**
 * No content of the metadata prevents a start or crashes a node. An unusable object causes a warning, refuses clients
 * with the reason, and can be deleted.
 *
 * The tests insert chosen and random rows without validation, as earlier releases may have imported them.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import type { QueueDefinition } from '../../cluster/metadata/definitions.ts';
import {
  leaderLocatorOf,
  nextStep,
  type PlacementNode,
  placeQueue,
  replicationWish,
} from '../../cluster/metadata/placement.ts';
import type { MetadataState } from '../../cluster/metadata/state.ts';
import { MetadataWarnings } from '../../node/alarms/metadata-warnings.ts';
import { Warnings } from '../../node/alarms/warnings.ts';
import { Refusal } from '../../node/broker/base/refusal.ts';
import { PublishResult } from '../../node/broker/front-end/session.ts';
import { PublishOutcome } from '../../node/broker/queue/queue.ts';
import { silentLog } from '../../node/logging/log.ts';
import type { FieldTable, FieldValue } from '../../proto/amqp091/field-table.ts';
import { binding, exchange, node, policy, queue, user } from '../cluster/builders.ts';
import { Client } from './support/client.ts';
import { message } from './support/messages.ts';
import { exchangeRequest, queueRequest, RecordingSink, World } from './support/world.ts';

function warningsOf(world: World): () => readonly string[] {
  const warnings = new Warnings(silentLog);
  const metadataWarnings = new MetadataWarnings(world.metadata.view, world.exchangeTypes, warnings);
  world.metadata.subscribe(metadataWarnings);
  for (const _ of metadataWarnings.load());
  return () => warnings.list();
}

test('an exchange of an unknown type refuses clients with the reason, and can be deleted', async () => {
  const putRows = (state: MetadataState): void => {
    state.put('exchanges', exchange({ name: 'later', type: 'x-unknown' }));
    state.put('queues', queue({ id: 1, leader: 'node1' }));
    state.put('bindings', binding({ source: 'later' }));
    state.put('bindings', binding({ source: 'amq.fanout', destinationKind: 'exchange', destination: 'later' }));
  };
  const world = new World({ putRows, hasRealQueues: true });
  const warnings = warningsOf(world);
  assert.deepEqual(warnings(), [
    "a definition cannot be used as it is; delete or replace: exchange 'later' in vhost '/': type 'x-unknown': expected direct, fanout, topic, headers (to keep the exchange, enable the plugin of its type)",
  ]);
  const session = world.session();
  const publisher = session.createPublisher(new RecordingSink(), 1);
  const refusal = publisher.route('later', 'k');
  assert.ok(refusal instanceof Refusal);
  assert.equal(
    refusal.message,
    "cannot route message through exchange 'later' in vhost '/': exchange type 'x-unknown' not found",
  );
  const bound = {
    source: 'later',
    destinationKind: 'queue',
    destination: 'q',
    routingKey: 'k',
    arguments: [],
  } as const;
  await assert.rejects(session.bind(bound), /exchange type 'x-unknown' not found/);
  const throughOther = publisher.route('amq.fanout', '');
  assert.ok(!(throughOther instanceof Refusal));
  assert.equal(publisher.publish(throughOther, message('amq.fanout', ''), 1), PublishResult.rejected);
  await session.deleteExchange('later', false);
  assert.deepEqual(warnings(), []);
  await session.declareExchange(exchangeRequest('later', { type: 'topic' }));
  assert.ok(!(publisher.route('later', 'k') instanceof Refusal));
});

test('a queue of an unknown type refuses clients with the reason, and can be deleted', async () => {
  const type = 'delayed' as unknown as QueueDefinition['type'];
  const putRows = (state: MetadataState): void => state.put('queues', queue({ id: 1, type, leader: 'node1' }));
  const world = new World({ putRows, hasRealQueues: true });
  const warnings = warningsOf(world);
  assert.match(warnings()[0]!, /queue 'q' in vhost '\/': queue type 'delayed' is not supported/);
  const client = new Client(world);
  client.subscribe();
  const queueOfClient = client.queue();
  assert.equal(queueOfClient.status().state, 'down');
  assert.equal(
    queueOfClient.publish(message('', 'q'), { onPublished: () => {}, onFlow: () => {} }, 1),
    PublishOutcome.rejected,
  );
  const [reply] = client.replies;
  assert.ok(reply?.type === 'refused');
  assert.equal(reply.refusal.message, "queue 'q' in vhost '/': queue type 'delayed' is not supported");
  queueOfClient.remove({ ifEmpty: false, ifUnused: false }, client, 2);
  await new Promise((resolve) => setImmediate(resolve));
  assert.deepEqual(warnings(), []);
  await world.session().declareQueue(queueRequest('q'));
  assert.equal(client.queue().status().state, 'running');
});

test('a binding to a missing queue causes a warning, can be removed, and works once the queue exists', async () => {
  const putRows = (state: MetadataState): void => {
    for (const routingKey of ['k', 'l']) state.put('bindings', binding({ source: 'amq.direct', routingKey }));
  };
  const world = new World({ putRows, hasRealQueues: true });
  const warnings = warningsOf(world);
  assert.match(
    warnings()[0]!,
    /^2 definitions .*binding of exchange 'amq.direct' to queue 'q' in vhost '\/': queue 'q' does not exist/,
  );
  const session = world.session();
  const row = { source: 'amq.direct', destinationKind: 'queue', destination: 'q', arguments: [] } as const;
  await session.unbind({ ...row, routingKey: 'l' });
  assert.match(warnings()[0]!, /^a definition /);
  await session.declareQueue(queueRequest('q'));
  assert.deepEqual(warnings(), []);
  const publisher = session.createPublisher(new RecordingSink(), 1);
  for (const [key, count] of [
    ['k', 1],
    ['l', 0],
  ] as const) {
    const route = publisher.route('amq.direct', key);
    assert.ok(!(route instanceof Refusal));
    publisher.publish(route, message('amq.direct', key), count + 1);
    assert.equal(world.broker.topology.vhosts.get('/')!.queues.get('q')!.queue.readyCount, 1);
  }
});

const numbers = fc.oneof(fc.integer(), fc.double(), fc.constantFrom(0, -1, 2 ** 53 - 1, -(2 ** 53), 1e300));
const values: fc.Arbitrary<FieldValue> = fc.oneof(
  numbers.map((v) => ({ t: 'l', v }) as const),
  numbers.map((v) => ({ t: 'd', v }) as const),
  fc.string().map((v) => ({ t: 'S', v }) as const),
  fc.boolean().map((v) => ({ t: 't', v }) as const),
  fc.constant({ t: 'V' } as const),
  fc.constant({ t: 'A', v: [{ t: 'S', v: 'a' }] } as const),
  fc.constant({ t: 'F', v: [['x-match', { t: 'l', v: 1 }]] } as const),
);
const argumentNames = fc.constantFrom(
  'x-message-ttl',
  'x-expires',
  'x-max-length',
  'x-max-length-bytes',
  'x-max-priority',
  'x-overflow',
  'x-queue-type',
  'x-dead-letter-exchange',
  'x-dead-letter-routing-key',
  'x-dead-letter-strategy',
  'x-single-active-consumer',
  'x-delivery-limit',
  'x-quorum-initial-group-size',
  'x-queue-leader-locator',
  'x-consumer-timeout',
  'alternate-exchange',
  'x-match',
  'toString',
  '__proto__',
  '',
);
const tables: fc.Arbitrary<FieldTable> = fc.array(fc.tuple(argumentNames, values), { maxLength: 4 });
const settings = fc.dictionary(
  fc.constantFrom(
    'message-ttl',
    'expires',
    'max-length',
    'max-length-bytes',
    'overflow',
    'dead-letter-exchange',
    'delivery-limit',
    'ha-mode',
    'ha-params',
    'ha-min-in-sync',
    'target-group-size',
    'alternate-exchange',
    'queue-mode',
    'toString',
  ),
  fc.oneof(
    numbers,
    fc.string(),
    fc.constantFrom('all', 'exactly', 'nodes', 'reject-publish-dlx'),
    fc.constantFrom<unknown>(true, null, [], ['rabbit@b', 5], { a: 1 }),
  ),
  { maxKeys: 4 },
);
const exchangeNames = fc.constantFrom('x', 'y', 'amq.headers', 'amq.topic', 'missing', '');
const queueNames = fc.constantFrom('q', 'r', 'missing');
const patterns = fc.constantFrom('.*', '*', '(', '', '^q', '(a+)+$');

const rows = fc.record({
  exchanges: fc.array(
    fc.record({
      name: fc.constantFrom('x', 'y'),
      type: fc.constantFrom('direct', 'topic', 'headers', 'Topic', 'x-unknown', '', 'toString', 'x-random'),
      arguments: tables,
    }),
    { maxLength: 2 },
  ),
  queues: fc.array(
    fc.record({
      name: fc.constantFrom('q', 'r'),
      type: fc.constantFrom('classic', 'quorum', 'stream', 'toString') as fc.Arbitrary<QueueDefinition['type']>,
      isDurable: fc.boolean(),
      isAutoDelete: fc.boolean(),
      arguments: tables,
    }),
    { maxLength: 2 },
  ),
  bindings: fc.array(
    fc.oneof(
      fc.record({
        source: exchangeNames,
        destinationKind: fc.constant('queue' as const),
        destination: queueNames,
        arguments: tables,
      }),
      fc.record({
        source: exchangeNames,
        destinationKind: fc.constant('exchange' as const),
        destination: exchangeNames,
        arguments: tables,
      }),
    ),
    { maxLength: 5 },
  ),
  policies: fc.array(
    fc.record({
      name: fc.constantFrom('p', 'o'),
      pattern: patterns,
      applyTo: fc.constantFrom('all', 'queues', 'x'),
      definition: settings,
    }),
    { maxLength: 3 },
  ),
  users: fc.array(
    fc.record({
      name: fc.constantFrom('u', 'v'),
      passwordHash: fc.string(),
      hashingAlgorithm: fc.constantFrom('', 'md5', 'toString'),
    }),
    { maxLength: 2 },
  ),
});

test('whatever the metadata holds, a broker starts, serves clients or refuses them, and everything can be deleted', async () => {
  await fc.assert(
    fc.property(rows, async (content) => {
      let id = 0;
      const world = new World({
        hasRealQueues: true,
        putRows: (state) => {
          for (const row of content.exchanges) state.put('exchanges', exchange(row));
          for (const row of content.queues) state.put('queues', queue({ ...row, id: ++id, leader: 'node1' }));
          for (const row of content.bindings) state.put('bindings', binding(row));
          for (const row of content.policies) state.put('policies', policy(row));
          for (const row of content.policies) state.put('operatorPolicies', policy(row));
          for (const row of content.users) state.put('users', user(row));
          state.lastQueueId = id;
        },
      });
      const warnings = warningsOf(world);
      await useAll(world);
      world.metadata.apply({
        type: 'put-policy',
        policy: policy({ name: 'new', definition: { expires: 1 } }),
        isOperator: false,
      });
      world.endTurns();
      await useAll(world);
      for (const row of content.bindings) world.metadata.apply({ type: 'delete-binding', binding: binding(row) });
      for (const { name } of content.exchanges) await world.session().deleteExchange(name, false);
      world.metadata.apply({ type: 'delete-vhost', name: '/' });
      for (const { name } of content.users) world.metadata.apply({ type: 'delete-user', name });
      assert.deepEqual(warnings(), []);
    }),
    { numRuns: 300 },
  );
});

/** Publishes everywhere, consumes, lets time pass. */
async function useAll(world: World): Promise<void> {
  const client = new Client(world);
  const publisher = world.session().createPublisher(new RecordingSink(), 1);
  let token = 0;
  for (const name of ['x', 'y', 'amq.headers', 'amq.topic', '']) {
    const route = publisher.route(name, 'q');
    if (route instanceof Refusal) continue;
    for (const priority of [0, 200])
      publisher.publish(route, message(name, 'q', { priority, deliveryMode: 2 }), ++token);
  }
  for (const [name, { queue: live }] of [...world.broker.topology.vhosts.get('/')!.queues]) {
    client.subscribe({ prefetch: 1 }, live);
    live.status();
    world.endTurns();
    await world.session().declareQueue(queueRequest(name, { isPassive: true }));
  }
  world.clock.nowMs += 10_000;
  world.clock.wallNowMs += 10_000;
  world.broker.advance(world.clock.nowMs);
  world.endTurns();
}

test('replicas are placed on existing nodes for any policies and arguments', async () => {
  const nodes: readonly PlacementNode[] = ['a', 'b', 'c'].map((nodeId) => ({
    ...node({ nodeId, name: `rabbit@${nodeId}` }),
    replicas: 0,
    leaders: 0,
    isLost: false,
  }));
  const types = fc.constantFrom('classic', 'quorum') as fc.Arbitrary<QueueDefinition['type']>;
  await fc.assert(
    fc.property(types, tables, settings, (type, table, asked) => {
      const definition = queue({ type, arguments: table, leader: 'a' });
      const wish = replicationWish(definition, asked);
      leaderLocatorOf(definition, asked, 'client-local');
      const placement = placeQueue(wish, nodes, 'a');
      assert.ok(placement?.replicas.every((nodeId) => nodes.some((each) => each.nodeId === nodeId)));
      const step = nextStep(definition, wish, nodes);
      if (step?.type === 'set-replicas') assert.ok(step.replicas.includes('a'), 'the only copy stays');
    }),
  );
});
