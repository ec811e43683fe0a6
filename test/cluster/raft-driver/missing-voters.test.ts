/**
 * Tests when a node reports that voters do not answer.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NodeDefinition } from '../../../cluster/metadata/definitions.ts';
import type { MetadataView } from '../../../cluster/metadata-client.ts';
import { MissingVoters, votersMissingText } from '../../../cluster/raft-driver/missing-voters.ts';
import { node } from '../builders.ts';

const SECOND_TICKS = 20;

function watching() {
  const said: string[] = [];
  const rows = new Map(['A', 'B', 'C'].map((id) => [id, node({ nodeId: id, name: `rabbit@${id}` })]));
  const linked = new Set(['B', 'C']);
  const get = (_table: string, key: string): NodeDefinition | null => rows.get(key) ?? null;
  const metadata = {
    view: { get } as unknown as Pick<MetadataView, 'get'>,
    status: { membership: { voters: ['A', 'B', 'C'], learners: [] } },
  };
  const voters = new MissingVoters(
    'A',
    metadata,
    { linkOf: (id) => (linked.has(id) ? 1 : 0) },
    {
      onVotersMissing: (names, count) => void said.push(`${votersMissingText(names.length, count)} ${names.join()}`),
    },
  );
  const pass = (seconds: number): string[] => {
    for (let i = 0; i < seconds * SECOND_TICKS; i++) voters.tick();
    return said.splice(0);
  };
  return { rows, linked, pass };
}

test('nothing is reported while all voters answer, or if one restarts', () => {
  const { linked, pass } = watching();
  assert.deepEqual(pass(10), []);
  linked.delete('C');
  assert.deepEqual(pass(2), []);
  linked.add('C');
  assert.deepEqual(pass(10), []);
});

test('a voter that has no link or is considered dead is reported once, and its return is reported too', () => {
  const { rows, linked, pass } = watching();
  linked.delete('C');
  assert.deepEqual(pass(10), ['voters missing: 1 of 3 rabbit@C']);
  rows.set('B', { ...rows.get('B')!, isUp: false });
  assert.deepEqual(pass(10), ['voters missing: 2 of 3 rabbit@B,rabbit@C']);
  rows.set('B', node({ nodeId: 'B', name: 'rabbit@B' }));
  linked.add('C');
  assert.deepEqual(pass(10), ['voters missing: 0 of 3 ']);
});
