/** The forms of a persistent MQTT session on RabbitMQ and on Warren. The inputs are exports of RabbitMQ 3.13.7 and 4.2.5. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { rowKey } from '../../../cluster/metadata/definitions.ts';
import type { Tables } from '../../../cluster/metadata/features.ts';
import {
  expiriesOf,
  sessionsForSource,
  sessionsForWarren,
  sessionsIn,
} from '../../../node/plugins/migration/sessions.ts';

const PREFIX = 'mqtt-subscription-';
const queue = (name: string, table = {}, fields = {}) => ({
  ...{ vhost: '/', name: PREFIX + name, durable: true, auto_delete: false, arguments: table },
  ...fields,
});
const binding = (name: string, key: string, table = {}) => ({
  ...{ vhost: '/', source: 'amq.topic', destination: PREFIX + name, destination_type: 'queue' },
  ...{ routing_key: key, arguments: table },
});

test('only the durable queues of a client in the vhost are sessions', () => {
  const queues = [
    queue('aqos1'),
    queue('cleanqos1', {}, { auto_delete: true }),
    queue('cleanqos0', {}, { durable: false }),
    queue('aqos0', {}, { vhost: 'other' }),
    queue('$share/g/t.shared'),
  ];
  const bindings = [binding('aqos1', 'a'), binding('cleanqos1', 'a'), { ...binding('aqos1', 'b'), vhost: 'other' }];
  assert.deepEqual(sessionsIn({ queues, bindings }, '/'), { queues: [queues[0]], bindings: [bindings[0]] });
});

test('a session expires with the last of its queues', () => {
  const queues = [
    ...[queue('aqos0', { 'x-expires': 9000 }), queue('aqos1', { 'x-expires': 1500 })],
    ...[queue('bqos0'), queue('bqos1', { 'x-expires': 1000 })],
    queue('qos0qos1', { 'x-expires': 1 }),
  ];
  assert.deepEqual(Object.fromEntries(expiriesOf({ queues, bindings: [] })), { a: 9, b: null, qos0: 1 });
});

test("an adopted session has Warren's arguments, and keeps its keys, options and quorum queues", () => {
  const options = (set: object) => ({
    'x-binding-key': 'k',
    'x-mqtt-subscription-opts': {
      'no-local': false,
      qos: 1,
      'retain-as-published': false,
      'retain-handling': 0,
      ...set,
    },
  });
  const cases = [
    [{}, {}],
    [{ 'x-binding-key': 'k' }, {}],
    [options({}), {}],
    [options({ 'no-local': true, id: 7 }), { 'x-mqtt-no-local': true, 'x-mqtt-subscription-id': 7 }],
    [options({ 'retain-as-published': true }), { 'x-mqtt-retain-as-published': true }],
    [
      { 'x-match': 'any', kind: 'alert' },
      { 'x-match': 'any', kind: 'alert' },
    ],
  ] as const;
  const own = { 'x-single-active-consumer': true, 'x-committed-delivery': true };
  const queues = [queue('aqos0', { 'x-expires': 1000 }), queue('aqos1', { 'x-queue-type': 'quorum' })];
  assert.deepEqual(
    sessionsForWarren({ queues, bindings: cases.map(([old]) => binding('aqos1', '.a.*.#', old)) }, 'classic'),
    {
      queues: [
        queue('aqos0', { 'x-queue-type': 'classic', ...own }),
        queue('aqos1', { 'x-queue-type': 'quorum', ...own }),
      ],
      bindings: cases.map(([, table]) => binding('aqos1', '.a.*.#', table)),
    },
  );
});

test('the way back adds what is new, and replaces the queues whose subscriptions have ended', () => {
  const view = {
    get: (_table: string, key: string) => (key === rowKey('/', 'new') ? { expirySeconds: 60 } : null),
  } as Tables;
  const own = { 'x-mqtt-filter': 'b/+', 'x-mqtt-qos': 2, 'x-mqtt-no-local': true };
  const warren = {
    queues: [queue('keptqos1'), queue('fewerqos1'), queue('newqos1', { 'x-committed-delivery': true })],
    bindings: [
      ...[binding('keptqos1', 'a', own), binding('keptqos1', 'b.*', own)],
      ...[binding('fewerqos1', 'a'), binding('newqos1', 'b.*', own)],
    ],
  };
  const old = {
    queues: [queue('keptqos1'), queue('fewerqos1'), queue('endedqos1')],
    bindings: [
      binding('keptqos1', 'a', { 'x-binding-key': 'a' }),
      binding('fewerqos1', 'a'),
      binding('fewerqos1', 'b'),
    ],
  };
  const type = { 'x-queue-type': 'classic' };
  assert.deepEqual(sessionsForSource(view, '/', { warren, old }), {
    outdated: [`${PREFIX}fewerqos1`, `${PREFIX}endedqos1`],
    queues: [queue('fewerqos1', type), queue('newqos1', { ...type, 'x-expires': 60_000 })],
    bindings: [binding('keptqos1', 'b.*'), binding('fewerqos1', 'a'), binding('newqos1', 'b.*')],
  });
});
