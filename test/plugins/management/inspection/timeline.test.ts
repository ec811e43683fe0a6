/** The events that a node remembers, and their limits. Rows have only the fields that the timeline reads. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Change } from '../../../../cluster/metadata/definitions.ts';
import type { MetadataView } from '../../../../cluster/metadata-client.ts';
import { EVENTS_MAX, QUEUE_IDS_MAX, Timeline } from '../../../../node/admin/inspection/timeline.ts';

function newTimeline() {
  const world = { nowMs: 0, alarms: ['disk'] };
  const view = { get: (_table: string, name: string) => (name === '' ? null : { name }) } as MetadataView;
  const timeline = new Timeline({ nodeName: 'a', view, alarmNames: () => world.alarms, nowMs: () => world.nowMs });
  return { world, timeline };
}

const elected = (id: number, leader: string) =>
  ({ table: 'queues', before: { id, leader: 'a' }, after: { id, leader } }) as Change;

test('leaders that move to one node at about the same time are one event, which is listed for each of the queues', () => {
  const { world, timeline } = newTimeline();
  timeline.onChanges([elected(1, 'b'), elected(2, 'c'), elected(3, 'b'), elected(4, ''), elected(5, 'a')]);
  world.nowMs = 5000;
  timeline.onChanges([elected(4, 'b')]);
  const event = (timestamp: number, node: string, queues: number) => ({
    timestamp,
    node,
    type: 'leader_changed',
    queues,
  });
  assert.deepEqual(timeline.report(0, null).cluster, [event(0, 'b', 2), event(0, 'c', 1), event(5000, 'b', 1)]);
  assert.deepEqual(timeline.report(0, 3).cluster, [event(0, 'b', 1)]);
  assert.deepEqual(timeline.report(1, null).cluster, [event(5000, 'b', 1)]);
});

test('an alarm that was raised before the start is an event, and so is each change', () => {
  const { world, timeline } = newTimeline();
  timeline.onAlarm();
  world.alarms = ['memory'];
  timeline.onAlarm();
  assert.deepEqual(timeline.report(0, null).alarms, [
    { timestamp: 0, node: 'a', type: 'alarm_set', resource: 'disk' },
    { timestamp: 0, node: 'a', type: 'alarm_cleared', resource: 'disk' },
    { timestamp: 0, node: 'a', type: 'alarm_set', resource: 'memory' },
  ]);
});

test('the oldest events are dropped at the limits of events and of queues', () => {
  const { world, timeline } = newTimeline();
  for (let i = 0; i <= EVENTS_MAX; i++) {
    world.nowMs += 5000;
    world.alarms = i % 2 === 0 ? [] : ['disk'];
    timeline.onAlarm();
    timeline.onChanges([elected(i, 'b')]);
  }
  const { alarms, cluster } = timeline.report(0, null);
  for (const events of [alarms, cluster]) assert.deepEqual([events.length, events[0]?.timestamp], [EVENTS_MAX, 10_000]);
  timeline.onChanges(Array.from({ length: QUEUE_IDS_MAX - 1 }, (_, id) => elected(id, 'c')));
  assert.deepEqual(
    timeline.report(0, null).cluster.map(({ node }) => node),
    ['b', 'c'],
  );
});
