/** `upgrade check` says when a rolling upgrade can begin, and what ends the way back. test/upgrade runs it on real nodes. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ListedQueue, Member } from '../../../node/plugins/migration/upgrade/cluster-facts.ts';
import { interruptionsOf, obstaclesOf, wayBackOf } from '../../../node/plugins/migration/upgrade/readiness.ts';
import { run } from '../../cli/support/run-line.ts';

const MEMBER: Member = { name: 'a', version: '1.0.0', isDrained: false, alarms: [] };
const QUEUE: ListedQueue = { vhost: '/', name: 'q', durable: true, state: 'running', replicas: [{ in_sync: true }] };

test('a missing node, an alarm, a drained node and an incomplete queue each prevent a rolling upgrade', () => {
  assert.deepEqual(obstaclesOf([MEMBER], [QUEUE, { ...QUEUE, state: 'paused' }]), []);
  for (const [member, queue, text] of [
    [{ version: null }, {}, /down or do not answer/],
    [{ alarms: ['disk'] }, {}, /alarm/],
    [{ isDrained: true }, {}, /drained/],
    [{}, { state: 'minority' }, /not available/],
    [{}, { replicas: [{ in_sync: true }, { in_sync: false }] }, /not in sync/],
  ] as const) {
    const found = obstaclesOf([{ ...MEMBER, ...member }], [{ ...QUEUE, ...queue }]);
    assert.equal(found.length, 1);
    assert.match(found[0]!.text, text);
  }
});

test('a single node is named instead of its queues', () => {
  assert.deepEqual(
    interruptionsOf([MEMBER], [QUEUE]).map(({ names }) => names),
    [['a']],
  );
});

test('the settings decide when the way back ends', () => {
  for (const [settings, text] of [
    [{}, /as soon as the last node is upgraded/],
    [{ 'feature_flags.auto_enable_delay': '86400' }, /1 day after the last node/],
    [{ 'feature_flags.auto_enable_delay': '86400', 'feature_flags.auto_enable': 'false' }, /only when you run/],
  ] as const) {
    assert.match(wayBackOf(new Map(Object.entries(settings)), [], 'a').at(-1)!, text);
  }
  assert.match(wayBackOf(new Map(), ['old_flag'], 'a').at(-1)!, /earlier releases: old_flag\.$/);
});

test('a cluster of another release is refused, because its changes are unknown', async () => {
  const { code, out, err } = await run(['upgrade', 'check']);
  assert.deepEqual([code, out], [69, '']);
  assert.match(err, /this command knows only the changes from /);
});
