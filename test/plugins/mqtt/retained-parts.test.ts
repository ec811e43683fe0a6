/** The parts of retained messages that need no node: the search for topics, the limits, and the order of removals. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Refusal } from '../../../node/broker/base/refusal.ts';
import type { Queue } from '../../../node/broker/queue/queue.ts';
import { Compaction } from '../../../node/plugins/mqtt/retained/compaction.ts';
import { Quota } from '../../../node/plugins/mqtt/retained/quota.ts';
import { encodeDeletion } from '../../../node/plugins/mqtt/retained/record.ts';
import { PENDING_BYTES_MAX, RecordWriter } from '../../../node/plugins/mqtt/retained/record-writer.ts';
import { TopicIndex } from '../../../node/plugins/mqtt/retained/topic-index.ts';
import { matchesFilter } from '../../../proto/mqtt/topics.ts';
import { eventually } from '../../support/wait-for.ts';

/** Returns all paths of up to `depth` levels. */
function paths(levels: readonly string[], depth: number): string[] {
  if (depth === 0) return [];
  return [...levels, ...paths(levels, depth - 1).flatMap((path) => levels.map((level) => `${path}/${level}`))];
}

test('a paged search finds the same topics as a scan, for every filter', () => {
  // '!' and '.' sort before the separator, and '0' directly after it.
  const levels = ['a', '', 'a!', 'a0', '$s', 'a.0'];
  const all = paths(levels, 4).filter((topic) => topic !== '');
  const kept = new Set(all.filter((topic, i) => i % 5 !== 0 && !topic.startsWith('a!')).sort());
  const index = new TopicIndex();
  for (const topic of [...all, ...all]) index.add(topic);
  for (const topic of all) if (!kept.has(topic)) index.delete(topic);
  for (const filter of ['#', ...paths([...levels, '+'], 3).flatMap((path) => [path || '+', `${path}/#`])]) {
    const found: string[] = [];
    for (let from: string | null = ''; from !== null;)
      from = index.search(filter, from, 7, (topic) => found.push(topic) % 3 !== 0);
    assert.deepEqual(
      found,
      [...kept].filter((topic) => matchesFilter(filter, topic)),
      filter,
    );
  }
});

test('a search with an unknown cursor begins again', () => {
  const index = new TopicIndex();
  for (const topic of ['a.c', 'a/b']) index.add(topic);
  const found: string[] = [];
  index.search('#', 'a/b\0', 9, (topic) => found.push(topic) > 0);
  assert.deepEqual(found, ['a.c', 'a/b']);
});

test('a search skips the branches that cannot match', () => {
  const index = new TopicIndex();
  for (let i = 0; i < 30_000; i++) index.add(`site${i % 3}/${i}/state`);
  for (const filter of ['site1/15001/state', '+/15001/#']) {
    const found: string[] = [];
    assert.equal(
      index.search(filter, '', 12, (topic) => found.push(topic) > 0),
      null,
    );
    assert.deepEqual(found, ['site1/15001/state']);
  }
});

test('the limits count the newest record of each topic before it is committed', () => {
  const quota = new Quota({ countMax: 2, bytesMax: 100 });
  assert.ok(quota.admit('a', 1, 0, 40));
  assert.ok(quota.admit('a', 2, 0, 60));
  quota.onTableChange('a', 1, 0, 40);
  assert.ok(!quota.admit('b', 3, 0, 41));
  assert.ok(quota.admit('b', 3, 0, 10));
  assert.ok(!quota.admit('c', 4, 0, 1));
  assert.ok(quota.admit('b', 4, 0, 0));
  quota.onTableChange('a', 2, 40, 60);
  quota.onTableChange('b', 3, 0, 10);
  quota.onTableChange('b', 4, 10, 0);
  assert.deepEqual([quota.count, quota.bytes], [1, 60]);
});

test('a replaced record is removed once its successor is stored, and a deletion record only after that', async () => {
  const calls: string[] = [];
  let commit = (): void => {};
  const queue: Pick<Queue, 'barrier' | 'settle'> = {
    barrier: (sink, token) => {
      calls.push('barrier');
      commit = () => sink.onQueueReply(queue as Queue, token, { type: 'stored' });
    },
    settle: (_holder, _epoch, position) => void calls.push(`settle ${position}`),
  };
  const compaction = new Compaction(queue, 1);
  compaction.remove('replaced', { epoch: 1, position: 1 });
  compaction.remove('final', { epoch: 1, position: 2 });
  await eventually(['barrier'], () => calls);
  compaction.remove('replaced', { epoch: 1, position: 3 });
  commit();
  await eventually(['barrier', 'settle 1', 'barrier'], () => calls);
  commit();
  await eventually(['barrier', 'settle 1', 'barrier', 'settle 2', 'barrier'], () => calls);
});

test('records wait for their queue up to a limit, and are refused if it cannot be created', async () => {
  const reasons: string[] = [];
  const answers: boolean[] = [];
  const queues = {
    declare: () => Promise.reject(new Refusal('unavailable', 'no majority')),
    createWriter: () => assert.fail('there is no queue'),
  };
  const writer = new RecordWriter(queues, '/', (reason) => reasons.push(reason));
  const record = encodeDeletion('t'.repeat(60_000));
  const count = Math.ceil(PENDING_BYTES_MAX / record.memoryBytes) + 1;
  for (let i = 0; i < count; i++) writer.write(record, { onRetained: (_token, isStored) => answers.push(isStored) }, i);
  assert.deepEqual(answers, [false]);
  await writer.whenAnswered();
  assert.deepEqual(answers, Array(count).fill(false));
  assert.deepEqual(reasons, [`more than ${PENDING_BYTES_MAX} bytes wait for their commit`, 'no majority']);
});
