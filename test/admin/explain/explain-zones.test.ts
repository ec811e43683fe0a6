/** Tests which queues the loss of one zone would stop, and the advice for them. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { QueueDefinition, QueueReplication } from '../../../cluster/metadata/definitions.ts';
import { explanationOf, note, problem, warning } from '../../../node/admin/explain/finding.ts';
import { explainZoneMajority, explainZones } from '../../../node/admin/explain/queue/explain-zones.ts';
import { node, queue } from '../../cluster/builders.ts';

/** @param zones one letter for each of the nodes A, B, ...; a dash for a node without the tag */
const nodesOf = (zones: string) =>
  [...zones].map((az, i) => node({ nodeId: 'ABCDE'[i]!, name: 'ABCDE'[i]!, tags: az === '-' ? {} : { az } }));

interface Case extends Partial<QueueReplication> {
  readonly zones?: string;
  readonly type?: QueueDefinition['type'];
  readonly mode?: string;
}

const CASES: readonly (readonly [what: string, members: string, Case, expected: RegExp | null])[] = [
  ['one replica in each zone', 'ACE', {}, null],
  ['no tags', 'ABC', { zones: '-----' }, null],
  ['a single zone', 'ABC', { zones: 'aaaaa' }, null],
  ['a majority in one zone', 'ABC', {}, /^warning The loss of zone 'a' would stop .*: warrenctl rebalance all$/],
  ['the same, but one copy is enough', 'ABC', { minInSync: 1 }, null],
  ['two mirrors in two zones', 'AC', { minInSync: 1 }, null],
  ['a mirror that lacks messages', 'AC', { minInSync: 1, inSync: ['A'] }, /zone 'a' would .*sync_queue -p \/ q$/],
  ['the same, but it may be promoted', 'AC', { minInSync: 1, inSync: ['A'], promoteOnFailure: 'always' }, null],
  ['a quorum queue of two', 'AC', { type: 'quorum' }, /zone 'a' or zone 'b' would .*add_member -p \/ q E$/],
  ['named nodes', 'ABC', { mode: 'nodes' }, /ha-params/],
  ['chosen members', 'ABC', { type: 'stream', size: 3 }, /add_replica -p \/ q E; warrenctl delete_replica -p \/ q A$/],
  ['spread, but the metadata is not', 'ADE', { zones: 'aaabc' }, /zone 'a' would .*Add disc nodes/],
  ['a single replica', 'C', { minInSync: 1 }, /^note The loss of zone 'b' .*one replica/],
  ['a planned move', 'ABC', { move: { from: 'B', to: 'E' } }, /^note The replica on B moves to E/],
];

for (const [what, members, { zones = 'aabbc', type = 'classic', mode, ...changes }, expected] of CASES) {
  test(`the loss of a zone: ${what}`, () => {
    const replicas = [...members].map((nodeId) => ({ nodeId, assignment: 1 }));
    const usual = {
      version: 1,
      inSync: [...members],
      marked: [],
      minInSync: 2,
      promoteOnFailure: 'when-synced',
    } as const;
    const definition = queue({ type, leader: members[0]!, replication: { ...usual, replicas, ...changes } });
    const finding = explainZones(definition, () => ({ 'ha-mode': mode }), nodesOf(zones));
    if (expected === null) assert.equal(finding, null);
    else assert.match(`${finding?.severity} ${finding?.sentence} ${finding?.advice}`, expected);
  });
}

test('a zone with half of the disc nodes is a finding about the cluster', () => {
  const named = (zones: string) => explainZoneMajority(nodesOf(zones))?.sentence.match(/'\w'/g)?.join();
  const found = ['aabbc', 'aaa', '---', 'a--', 'aab', 'aabb', 'aabc'].map(named);
  assert.deepEqual(found, [undefined, undefined, undefined, undefined, "'a'", "'a','b'", "'a'"]);
});

test('warnings about the present come before those about the loss of a zone', () => {
  const warnings = ['zone-loss', 'more', 'paused', 'zone-majority', 'group-blocked', 'more'];
  const found = [note('totals', ''), ...warnings.map((code) => warning(code, '')), problem('full', '')];
  assert.deepEqual(
    explanationOf('', found).findings.map(({ code }) => code),
    ['full', 'paused', 'group-blocked', 'more', 'zone-loss', 'more', 'zone-majority', 'totals'],
  );
});
