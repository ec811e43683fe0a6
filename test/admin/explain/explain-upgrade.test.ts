/** What `explain cluster` says during an upgrade: how far it can be rolled back, and why a node of another version is missing. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { FEATURE_LEVEL } from '../../../cluster/metadata/features.ts';
import { explainFeatures, FORMER_RELEASES } from '../../../node/admin/explain/cluster/explain-features.ts';
import { explainMajority, explainNode } from '../../../node/admin/explain/cluster/explain-node.ts';
import type { MemberStatus } from '../../../node/admin/peers/cluster-operations.ts';
import { repositoryRoot } from '../../support/repository-root.ts';

for (const [enabled, expected] of [
  [12, 'An upgrade can be rolled back to version 0.12.0, but not to an older one.'],
  [15, 'An upgrade can be rolled back to version 0.13.0, but not to an older one.'],
  [16, 'An upgrade can be rolled back to version 0.14.0, but not to an older one.'],
  [FEATURE_LEVEL + 1, 'Others are enabled, so the upgrade cannot be rolled back.'],
] as const) {
  test(`at feature level ${enabled}, explain says: ${expected}`, () => {
    const features = [enabled, enabled + 1].map((level) => ({
      name: '',
      description: '',
      level,
      isEnabled: level === enabled,
    }));
    assert.equal(
      explainFeatures(features, [])?.sentence,
      `The cluster runs without 1 feature of this release. ${expected}`,
    );
  });
}

test('explain knows the first release of each data format to which an upgrade can be rolled back', () => {
  const path = join(repositoryRoot, 'deploy/releases.json');
  const releases: { version: string | null; format: number }[] = JSON.parse(readFileSync(path, 'utf8'));
  const first = releases
    .filter(({ version, format }) => version !== null && format >= 8)
    .filter(({ format }, at, all) => format !== all[at - 1]?.format);
  assert.deepEqual(
    FORMER_RELEASES,
    first.map(({ version, format }) => [version, format]),
  );
});

test('a node that runs and is refused for its version gets no advice to start it', () => {
  const down = { kind: 'disc', isRunning: false, isDrained: false, report: null } as const;
  const refusal = { reason: 'protocol-version', text: 'no common protocol version' };
  const member: MemberStatus = { ...down, name: 'b', refusal };
  const members = [{ ...down, name: 'a', isRunning: true }, member, { ...down, name: 'c' }];
  const [finding] = explainNode({
    member,
    members,
    copyCount: 0,
    leaderCount: 0,
    dependent: [],
    startCommand: 'start',
  });
  assert.deepEqual(
    [finding?.sentence, finding?.evidence[0], finding?.advice, finding?.fixes],
    ['The node runs, but its links are refused.', refusal.text, 'Install the version of the other members on it.', []],
  );
  assert.equal(
    explainMajority(members)?.advice,
    "Start 'c', or repair the network. Remove the cause for which links with 'b' are refused.",
  );
});
