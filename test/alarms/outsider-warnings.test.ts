/** When the warnings about nodes outside the cluster begin and end. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { MetadataView } from '../../cluster/metadata-client.ts';
import { OutsiderWarnings, REFUSAL_COUNTS_MS } from '../../node/alarms/outsider-warnings.ts';
import { Warnings } from '../../node/alarms/warnings.ts';
import type { Log } from '../../node/plugin-api/log.ts';

function watch() {
  const world = { nowMs: 0, hasMajority: true };
  const warnings = new Warnings({ warn() {}, info() {} } as unknown as Log);
  const view = { rows: () => [{ nodeId: 'old', name: 'b@h' }] } as unknown as MetadataView;
  const own = { name: 'a@h', view, clusterId: () => 'x', hasMajority: () => world.hasMajority };
  const outsiders = new OutsiderWarnings(warnings, own, { monotonicMs: () => world.nowMs });
  const faults = (): readonly string[] => {
    outsiders.check();
    return warnings.faults().map(({ node, cause }) => `${cause} ${node}`);
  };
  return { world, outsiders, faults };
}

test('a node of another cluster is a fault until it is gone', () => {
  const { world, outsiders, faults } = watch();
  outsiders.onOtherCluster({ nodeId: 'new', name: 'b@h', clusterId: 'y' });
  world.nowMs = REFUSAL_COUNTS_MS;
  assert.deepEqual(faults(), ['other-cluster b@h']);
  world.nowMs++;
  assert.deepEqual(faults(), []);
});

test('a member with an empty disk is a fault while it is linked and there is no majority', () => {
  const { world, outsiders, faults } = watch();
  outsiders.onLinkUp({ nodeId: 'new', name: 'b@h', clusterId: null });
  outsiders.onLinkUp({ nodeId: 'never a member', name: 'c@h', clusterId: null });
  assert.deepEqual(faults(), []);
  world.hasMajority = false;
  assert.deepEqual(faults(), ['lost-disk b@h']);
  outsiders.onLinkDown('new');
  assert.deepEqual(faults(), []);
});
