/**
 * Which values are commands. Nodes of different releases apply the same log, so they must accept and refuse the same
 * values. The test changes each field of each command, and compares the accepted changes with a recorded list.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { encodeProposal } from '../../../cluster/metadata/command-codec.ts';
import { type Command, whatIsWrong } from '../../../cluster/metadata/commands.ts';
import { isObject } from '../../../proto/base/text/json.ts';
import * as build from '../builders.ts';

const life = { nodeId: 'a', incarnation: 1 };
const owner = { ...life, connectionId: 'c' };
const named = { vhost: '/', name: 'n' };
const queue = { ...named, id: 1 };
const record = { queue, epoch: 1, version: 1 };
const placement = { replicas: ['a'], minInSync: 1, promoteOnFailure: 'always' } as const;
const vhost = build.vhost({ defaultQueueType: 'quorum', isProtected: true });
const access = { user: 'u', vhost: '/', write: '', read: '' };
const session = { id: 's', user: 'u', expiresAtMs: 1, version: 1, sealed: '' };
const client = { vhost: '/', clientId: 'c', version: 1 };
const will = { user: 'u', topic: 't', qos: 1, isRetain: true, delaySeconds: 0, properties: '', payload: '' };
const drain = { since: 1, isLeaving: true };

/** Every command, with all its fields. */
const SAMPLES: { readonly [T in Command['type']]: Omit<Extract<Command, { type: T }>, 'type'> } = {
  'found-cluster': { clusterId: 'c', name: 'n', defaults: [] },
  'register-node': {
    node: build.node({ startToken: 't', port: 1, tags: {}, drain, isUp: true, hasEnded: true, joinedAt: 1 }),
    starts: [{ incarnation: 1, token: 't' }],
    featureLevel: 1,
  },
  'node-down': { ...life, hasEnded: true },
  'node-up': life,
  'end-life': life,
  'revive-node': life,
  'tag-node': { ...life, tags: { zone: 'z' } },
  'drain-node': { ...life, isLeaving: true },
  'remove-node': { nodeId: 'a', isReplaced: true },
  'put-vhost': { vhost, mode: 'put' },
  'change-vhost': { name: 'n', changes: { description: '', defaultQueueType: 'quorum', isProtected: true } },
  'delete-vhost': { name: 'n' },
  'put-user': { user: build.user(), mode: 'create' },
  'change-user': { name: 'n', changes: { tags: ['t'] } },
  'delete-user': { name: 'n' },
  'put-permission': { permission: { ...access, configure: '' } },
  'delete-permission': { user: 'u', vhost: '/' },
  'put-topic-permission': { permission: { ...access, exchange: 'x' } },
  'delete-topic-permission': { user: 'u', vhost: '/', exchange: 'x' },
  'declare-exchange': { exchange: build.exchange() },
  'delete-exchange': { ...named, ifUnused: true },
  'declare-queue': { queue: build.queue({ owner, exchange: 'x', isPaused: true }), nodeId: 'a', placement },
  'alter-in-sync': { ...record, inSync: ['a'], marked: [], added: [{ ...life, assignment: 1 }] },
  'set-replicas': { queue, version: 1, ...placement, size: 3, move: { from: 'a', to: 'b' } },
  'move-leader': { ...record, to: 'a' },
  'promote-replica': { ...record, to: 'a', incarnation: 1, uncompared: ['b'], isSyncOpen: true },
  'report-damage': { ...record, nodeId: 'a' },
  'dismiss-loss': { queue, epoch: 1 },
  'change-groups': {
    vhost: '/',
    name: 'q',
    groups: [{ key: 'a', rate: 1, concurrency: 1, 'max-length': 1, paused: true }],
    fields: ['rate'],
  },
  'pause-queue': { queue, isPaused: true },
  'delete-queue': queue,
  'end-connection': { nodeId: 'a', connectionId: 'c' },
  'declare-binding': { binding: build.binding({ order: 1, isExternal: true }) },
  'delete-binding': { binding: build.binding() },
  'put-policy': { policy: build.policy({ ttlSinceMs: 1 }), isOperator: true },
  'delete-policy': { ...named, isOperator: true },
  'put-parameter': { parameter: { ...named, component: 'c', value: 1, user: 'u', backend: 'b' } },
  'delete-parameter': { ...named, component: 'c' },
  'open-session': { session, nowMs: 1 },
  'renew-session': { session },
  'end-sessions': { ids: ['s'] },
  'put-mqtt-session': {
    session: {
      ...client,
      owner,
      disconnectedAtMs: 1,
      expirySeconds: 1,
      will,
      sharedQueues: [],
      hasLostSubscriptions: true,
    },
  },
  'end-mqtt-session': client,
  'assign-tasks': { ...life, released: [{ key: 'k', epoch: 1 }], claimed: ['k'], stalled: ['b'] },
  'set-cluster-name': { name: 'n' },
  'raise-feature-level': { level: 1 },
  'batch-part': { batchId: 'a/1', part: 0, commands: [] },
  'batch-commit': { batchId: 'a/1', parts: 1 },
  'batch-abort': { batchId: 'a/1' },
  batch: { commands: [{ type: 'delete-user', name: 'n' }] },
  each: { commands: [] },
};
const COMMANDS = Object.entries(SAMPLES).map(([type, fields]) => ({ type, ...fields }));

/** Yields the path of each value inside `parent`, and a copy of `parent` with that value replaced. */
function* changes(parent: unknown, replacement: unknown): Generator<[string, unknown]> {
  if (!isObject(parent) && !Array.isArray(parent)) return;
  for (const [key, value] of Object.entries(parent)) {
    const copyWith = (changed: unknown) => Object.assign(structuredClone(parent), { [key]: changed });
    yield [`.${key}`, copyWith(replacement)];
    for (const [path, changed] of changes(value, replacement)) yield [`.${key}${path}`, copyWith(changed)];
  }
}

/** Returns the fields that may have the value `replacement` in the log. Undefined removes the field. */
function accepting(replacement: unknown): string[] {
  return COMMANDS.flatMap((command) =>
    [...changes(command, replacement)]
      .filter(([, changed]) => whatIsWrong(JSON.parse(JSON.stringify(changed))) === null)
      .map(([path]) => command.type + path),
  ).sort();
}

const UNCHECKED = [
  ...['isUp', 'hasEnded', 'joinedAt'].map((name) => `register-node.node.${name}`),
  ...['id', 'leader', 'epoch', 'replication', 'isPaused'].map((name) => `declare-queue.queue.${name}`),
  'declare-binding.binding.isExternal',
  'declare-binding.binding.order',
  'put-parameter.parameter.backend',
];

test('every command is accepted, also with a field of a later release', () => {
  for (const command of COMMANDS) assert.equal(whatIsWrong({ ...command, later: 1 }), null);
});

test('only the recorded fields are not checked', () => {
  assert.deepEqual(accepting(0.5), [...UNCHECKED, 'put-parameter.parameter.value'].sort());
});

test('only the recorded fields may be absent', () => {
  const optional = [
    ...['startToken', 'port', 'tags', 'drain'].map((name) => `register-node.node.${name}`),
    ...['description', 'defaultQueueType', 'isProtected'].map((name) => `change-vhost.changes.${name}`),
    'register-node.starts',
    'register-node.featureLevel',
    'node-down.hasEnded',
    'tag-node.tags',
    'tag-node.tags.zone',
    'remove-node.isReplaced',
    'put-vhost.vhost.isProtected',
    'change-user.changes.tags',
    'declare-queue.queue.exchange',
    'declare-queue.placement',
    'set-replicas.size',
    'set-replicas.move',
    'promote-replica.uncompared',
    'promote-replica.isSyncOpen',
    'put-policy.policy.ttlSinceMs',
    'put-parameter.parameter.user',
    'put-mqtt-session.session.hasLostSubscriptions',
    'assign-tasks.stalled',
    ...['rate', 'concurrency', 'max-length', 'paused'].map((name) => `change-groups.groups.0.${name}`),
  ];
  assert.deepEqual(accepting(undefined), [...UNCHECKED, ...optional].sort());
});

test('only the recorded fields may be null', () => {
  const nullable = [
    ...['owner.connectionId', 'disconnectedAtMs', 'expirySeconds', 'will'].map(
      (name) => `put-mqtt-session.session.${name}`,
    ),
    'put-vhost.vhost.defaultQueueType',
    'change-vhost.changes.defaultQueueType',
    'delete-topic-permission.exchange',
    'declare-queue.queue.owner',
    'declare-queue.queue.owner.connectionId',
    'declare-queue.placement',
    'set-replicas.move',
    'delete-queue.id',
    'put-parameter.parameter.value',
  ];
  assert.deepEqual(accepting(null), [...UNCHECKED, ...nullable].sort());
});

test('a refusal names the field, the expected type and the value', () => {
  const nested = (depth: number): unknown => ({ type: 'batch', commands: depth === 1 ? [] : [nested(depth - 1)] });
  const cases: readonly [unknown, string | null][] = [
    [[], 'expected a command, got a list'],
    [{ type: 'constructor' }, "unknown command 'constructor'"],
    [{ type: 'delete-queue', ...named, id: '1' }, "delete-queue.id: expected int|null, got '1'"],
    [{ type: 'remove-node', nodeId: 'a', isReplaced: null }, 'remove-node.isReplaced: expected flag?, got null'],
    [{ type: 'put-vhost', vhost, mode: 'x' }, "put-vhost.mode: expected one of create, put, got 'x'"],
    [{ type: 'change-user', name: 'n', changes: { name: 1 } }, 'change-user.changes.name: expected text, got 1'],
    [{ type: 'assign-tasks', ...life, released: {} }, 'assign-tasks.released: expected a list, got an object'],
    [{ type: 'assign-tasks', ...life, released: [1] }, 'assign-tasks.released[0]: expected an object, got 1'],
    [{ type: 'each', commands: 1 }, 'each.commands: expected a list of commands, got 1'],
    [
      { type: 'each', commands: [{ type: 'delete-user' }] },
      'each.commands[0]: delete-user.name: expected text, got undefined',
    ],
    [nested(100), null],
    [
      nested(101),
      `${'batch.commands[0]: '.repeat(100)}batch.commands: lists of commands are nested more than 100 deep`,
    ],
  ];
  for (const [value, text] of cases) assert.equal(whatIsWrong(value), text);
});

test('the text of a command in the log stays the same', () => {
  assert.equal(
    encodeProposal({ ...life, number: 2, term: 3, command: build.deleteQueue('q') }),
    '1{"nodeId":"a","incarnation":1,"number":2,"term":3,"command":{"type":"delete-queue","vhost":"/","name":"q","id":null}}',
  );
});
