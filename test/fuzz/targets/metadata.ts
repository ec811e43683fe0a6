/**
 * Fuzzes the metadata log and its snapshots. A command is applied or refused without an exception, and the resulting
 * state survives a round trip through a snapshot.
 */
import assert from 'node:assert/strict';
import { apply } from '../../../cluster/metadata/apply.ts';
import { decodeProposal, encodeProposal } from '../../../cluster/metadata/command-codec.ts';
import { type Command, whatIsWrong } from '../../../cluster/metadata/commands.ts';
import type { TableName } from '../../../cluster/metadata/definitions.ts';
import { TABLE_NAMES } from '../../../cluster/metadata/keys.ts';
import { PolicyMatcher } from '../../../cluster/metadata/policy-match.ts';
import { stateFromRows } from '../../../cluster/metadata/snapshot.ts';
import { MetadataState } from '../../../cluster/metadata/state.ts';
import { effectiveSettings } from '../../../node/broker/queue/settings/arguments.ts';
import { World } from '../../broker/support/world.ts';
import * as build from '../../cluster/builders.ts';
import { install, rowsIn, textOf } from '../../cluster/metadata/snapshot-support.ts';
import { mutatedJson } from '../core/json.ts';
import { changed, type Material } from '../core/mutate.ts';
import type { Random } from '../core/random.ts';
import { REFUSED, refusedOr, type Target, words } from '../core/target.ts';
import { QUEUE_ARGUMENTS } from './samples.ts';

const COMMANDS: readonly Command[] = [
  { type: 'register-node', node: build.node() },
  build.putVhost(),
  { type: 'put-user', user: build.user(), mode: 'put' },
  { type: 'put-permission', permission: { user: 'guest', vhost: '/', configure: '.*', write: '.*', read: '.*' } },
  { type: 'put-topic-permission', permission: { user: 'guest', vhost: '/', exchange: 'x', write: 'a', read: 'b' } },
  { type: 'declare-exchange', exchange: build.exchange({ isAutoDelete: true }) },
  { type: 'declare-queue', queue: build.queue({ arguments: QUEUE_ARGUMENTS }), nodeId: build.NODE_ID },
  {
    type: 'declare-queue',
    queue: build.queue({
      name: 'own',
      isExclusive: true,
      owner: { nodeId: build.NODE_ID, incarnation: 1, connectionId: 'c' },
    }),
    nodeId: build.NODE_ID,
  },
  build.declareQueue({ name: 'amq.warren.exchange.in.x', exchange: 'x' }),
  { type: 'assign-tasks', nodeId: build.NODE_ID, incarnation: 1, released: [{ key: 'a', epoch: 1 }], claimed: ['b'] },
  { type: 'change-groups', vhost: '/', name: 'q', groups: [{ key: 'a', rate: 1 }], fields: ['rate', 'paused'] },
  { type: 'pause-queue', queue: { vhost: '/', name: 'q', id: 1 }, isPaused: true },
  { type: 'declare-binding', binding: build.binding({ arguments: QUEUE_ARGUMENTS }) },
  {
    type: 'put-policy',
    policy: build.policy({ definition: { 'max-length': 5, overflow: 'drop-head' } }),
    isOperator: false,
  },
  {
    type: 'put-policy',
    policy: build.policy({ definition: { 'max-length': 3 }, applyTo: 'queues' }),
    isOperator: true,
  },
  { type: 'put-parameter', parameter: { component: 'c', vhost: '/', name: 'n', value: { any: ['thing', null] } } },
  { type: 'batch-part', batchId: `${build.NODE_ID}/1`, part: 0, commands: [build.putVhost({ name: 'v' })] },
  { type: 'batch-commit', batchId: `${build.NODE_ID}/1`, parts: 1 },
  { type: 'batch', commands: [build.putVhost({ name: 'w' }), { type: 'delete-vhost', name: 'none' }] },
  { type: 'delete-binding', binding: build.binding({ arguments: QUEUE_ARGUMENTS }) },
  { type: 'end-connection', nodeId: build.NODE_ID, connectionId: 'c' },
  { type: 'delete-queue', vhost: '/', name: 'q', id: null },
  { type: 'delete-exchange', vhost: '/', name: 'x', ifUnused: true },
  { type: 'delete-user', name: 'guest' },
  { type: 'delete-vhost', name: '/' },
  { type: 'set-cluster-name', name: 'rabbit@elsewhere' },
];
const FOUND: Command = { type: 'found-cluster', clusterId: 'id', name: 'rabbit@one', defaults: COMMANDS.slice(0, 3) };
const LINES = COMMANDS.map((command, number) => proposal(command, number).slice(1));
const NAMES = ['type', 'vhost', 'name', 'queue', 'commands', 'arguments', 'owner', 'id', '__proto__', 't', 'v'];
const RAW: Material = {
  corpus: LINES.map((line) => Buffer.from(line)),
  dictionary: words('"', '{', '[', ',', '\\'),
  bytesMax: 60_000,
};
const COMMANDS_MAX = 12;

function proposal(command: Command, number: number): string {
  return encodeProposal({ nodeId: build.NODE_ID, incarnation: 1, number, command });
}

function stateOf(commands: readonly Command[]): MetadataState {
  const state = new MetadataState();
  for (const [number, command] of commands.entries()) apply(state, command, number + 1);
  return state;
}

/** Returns consecutive lines of the log, about a third of them mutated. */
function generate(random: Random): Buffer {
  const first = random.below(LINES.length);
  const count = 1 + random.below(COMMANDS_MAX);
  const lines = LINES.slice(first, first + count).map((line) =>
    random.oneIn(3) ? mutatedJson(random, [line], NAMES, RAW) : Buffer.from(line),
  );
  return Buffer.concat(lines.flatMap((line) => [Buffer.from('1'), line, Buffer.from('\n')]));
}

function isPlainError(error: unknown): boolean {
  return error instanceof SyntaxError || (error instanceof Error && error.constructor === Error);
}

function check(input: Buffer): number {
  const state = stateOf([FOUND]);
  let applied = 0;
  for (const [number, line] of input.toString().split('\n').entries()) {
    const decoded = refusedOr(() => decodeProposal(line), isPlainError);
    if (decoded === null) continue;
    const wrong = whatIsWrong(decoded.command);
    const { reply, changes } = apply(state, decoded.command, number + 2);
    if (wrong !== null) assert.deepEqual([reply, changes], [{ type: 'refused', reason: wrong }, []]);
    if (reply.type === 'ok' || reply.type === 'created') applied++;
  }
  const snapshot = textOf(state);
  const rows = rowsIn(snapshot);
  const again = stateFromRows(rows);
  assert.equal(sorted(textOf(again)), sorted(snapshot), 'a restored snapshot differs from the state');
  assert.equal(again.lastQueueId, state.lastQueueId, 'a restored snapshot has a different last queue id');
  checkPolicies(state);
  if (applied > 0) checkBroker(input);
  return applied === 0 ? REFUSED : snapshot.length;
}

function sorted(snapshot: string): string {
  return snapshot.split('\n').sort().join('\n');
}

/**
 * Compares two brokers: one applies the commands one by one, and the other starts from the resulting state. Both must
 * have the same objects.
 */
function checkBroker(input: Buffer): void {
  const following = new World({ hasRealQueues: true, putRows: () => {} });
  for (const line of input.toString().split('\n')) {
    const decoded = refusedOr(() => decodeProposal(line), isPlainError);
    if (decoded !== null) following.metadata.apply(decoded.command);
  }
  following.endTurns();
  const { view } = following.metadata;
  const starting = new World({
    hasRealQueues: true,
    putRows: (state) => {
      for (const table of TABLE_NAMES) copyRows(view, state, table);
    },
  });
  starting.endTurns();
  assert.deepEqual(contentOf(starting), contentOf(following), 'a new broker and a running one have different objects');
}

function contentOf({ broker }: World): readonly string[] {
  const vhosts = [...broker.topology.vhosts.values()];
  return vhosts
    .flatMap(({ name, exchanges, queues, bindings }) =>
      [...exchanges.keys(), ...queues.keys(), ...bindings.keys()].map((key) => `${name} ${key}`),
    )
    .sort();
}

function copyRows<T extends TableName>(from: MetadataState, to: MetadataState, table: T): void {
  for (const row of [...to.rows(table)]) to.remove(table, row);
  for (const row of from.rows(table)) to.put(table, row);
}

/** Checks that any policy yields usable queue settings. */
function checkPolicies(state: MetadataState): void {
  const matcher = new PolicyMatcher(state.rows('policies'), state.rows('operatorPolicies'));
  for (const queue of state.rows('queues')) {
    const { definition } = matcher.effectivePolicy({ kind: 'queue', type: queue.type, name: queue.name });
    const settings = effectiveSettings(queue, definition);
    assert.ok(settings.maxLength === null || Number.isFinite(settings.maxLength), 'a length limit must be finite');
  }
}

export const commands: Target = {
  name: 'commands',
  claim: 'no command causes an exception, and the resulting state survives a snapshot and can start a broker',
  casesInTests: 7000,
  corpus: RAW.corpus,
  dictionary: RAW.dictionary,
  bytesMax: 200_000,
  generate,
  growth: { factor: 8, constant: 6000 },
  check,
};

const SNAPSHOTS = [
  textOf(stateOf([FOUND])),
  textOf(stateOf([FOUND, ...COMMANDS.slice(0, 15)])),
  textOf(new MetadataState()),
];
const SNAPSHOT_MATERIAL: Material = {
  corpus: SNAPSHOTS.map((text) => Buffer.from(text)),
  dictionary: words('null', '"', '\n', '["machine","lastQueueId","x"]\n', '["queues","k","null"]\n', '[]'),
  bytesMax: 20_000,
};

function checkSnapshot(input: Buffer): number {
  const state = refusedOr(() => stateFromRows(rowsIn(input.toString())), isPlainError);
  if (state === null) return REFUSED;
  assert.ok(Number.isSafeInteger(state.lastQueueId), 'the last queue id must be a safe integer');
  const text = textOf(state);
  const other = stateOf([FOUND]);
  install(other, text);
  assert.equal(sorted(textOf(other)), sorted(text), 'a round trip changed the snapshot');
  return text.length;
}

export const snapshots: Target = {
  name: 'snapshots',
  claim: 'a snapshot survives a round trip or is refused with a reason',
  casesInTests: 15_000,
  ...SNAPSHOT_MATERIAL,
  generate: (random) => changed(random, random.pick(SNAPSHOT_MATERIAL.corpus), SNAPSHOT_MATERIAL),
  growth: { factor: 3, constant: 600 },
  check: checkSnapshot,
};
