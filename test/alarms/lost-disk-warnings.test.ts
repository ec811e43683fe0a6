/** The warning about a node that has returned with an empty disk. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FEATURE_LEVEL } from '../../cluster/metadata/features.ts';
import { LostDiskWarnings } from '../../node/alarms/lost-disk-warnings.ts';
import { Warnings } from '../../node/alarms/warnings.ts';
import { silentLog } from '../../node/logging/log.ts';
import { node } from '../cluster/builders.ts';
import { HeldMetadata } from '../cluster/replicas/support.ts';

test('a node with an empty disk is named until its replicas are complete, also after a restart', () => {
  const metadata = new HeldMetadata();
  let nowMs = 0;
  const start = (): (() => readonly string[]) => {
    const warnings = new Warnings(silentLog);
    const lostDisks = new LostDiskWarnings(warnings, metadata.view, { monotonicMs: () => nowMs }, silentLog);
    metadata.subscribe(lostDisks);
    return () => {
      lostDisks.show();
      return warnings.faults().map((fault) => `${fault.node} ${fault.cause}`);
    };
  };
  const faults = start();
  metadata.view.put('cluster', { clusterId: 'c', name: 'c', featureLevel: FEATURE_LEVEL });
  const queue = metadata.declare('q', ['A', 'B', 'C'], 2);
  metadata.apply({ type: 'remove-node', nodeId: 'C', isReplaced: true });
  assert.deepEqual(faults(), ['rabbit@C lost-disk']);
  metadata.apply({ type: 'register-node', node: node({ nodeId: 'D', name: 'rabbit@C' }), featureLevel: FEATURE_LEVEL });
  const all = ['A', 'B', 'D'];
  metadata.apply({ type: 'set-replicas', queue, version: 2, replicas: all, minInSync: 2, promoteOnFailure: 'always' });
  nowMs = 60_000;
  assert.deepEqual([faults(), start()()], [['rabbit@C lost-disk'], ['rabbit@C lost-disk']]);
  const added = [{ nodeId: 'D', incarnation: 1, assignment: 3 }];
  metadata.apply({ type: 'alter-in-sync', queue, epoch: 1, version: 3, inSync: all, marked: [], added });
  assert.deepEqual(faults(), []);
});

test('the log names the durable queues that are deleted with a node', () => {
  const metadata = new HeldMetadata();
  const lines: string[] = [];
  const log = { warn: (text: string) => void lines.push(text) };
  metadata.subscribe(new LostDiskWarnings(new Warnings(silentLog), metadata.view, { monotonicMs: () => 0 }, log));
  metadata.declare('single', ['C']);
  metadata.declare('pair', ['C', 'A']);
  for (const nodeId of ['B', 'C']) metadata.apply({ type: 'remove-node', nodeId });
  assert.deepEqual(lines, ["rabbit@C had the only copy of queue 'single' in vhost '/': deleted with the node"]);
});
