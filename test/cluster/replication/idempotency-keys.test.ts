/** Idempotency keys in the table of publishers: their limits, and their rollback with the log (decision 0037). */
import assert from 'node:assert/strict';
import { hash } from 'node:crypto';
import { test } from 'node:test';
import { answerJoin } from '../../../cluster/replication/diff-sync.ts';
import { PublisherTable } from '../../../cluster/replication/publisher-table.ts';
import { Replica } from '../../../cluster/replication/replica.ts';
import { LastSequences } from '../../../proto/entry/last-sequences.ts';
import { Operation, type PublisherRow } from '../../../proto/entry/operation.ts';
import { KEY_MINUTES, keyedIdOf, keyedSequenceOf, RECENT_KEYS_MAX } from '../../../proto/entry/recent-keys.ts';
import { decodeFrame, ReplicationKind } from '../../../proto/peer/replication-frames.ts';
import { MemoryMessageStore } from '../../../storage/messages/memory-message-store.ts';
import { MemoryReplicaStore } from '../../../storage/replicas/memory-replica-store.ts';
import { Random } from '../../fuzz/core/random.ts';
import { turnQueue } from '../../storage/support.ts';

const NO_BYTES = Buffer.alloc(0);
const NOW_MINUTES = Date.UTC(2030, 0) / 60_000;

function keyOf(name: number, minute = 0): [id: number, sequence: number] {
  const digest = hash('sha256', String(name), 'buffer');
  return [keyedIdOf(digest), keyedSequenceOf(digest, (NOW_MINUTES + minute) * 60_000)];
}

function publish(table: PublisherTable, position: number, [id, sequence]: readonly [number, number]): void {
  table.append(Operation.publish(1, position, true, id, sequence, NO_BYTES));
}

const sorted = (rows: Iterable<PublisherRow>) => [...rows].sort((a, b) => a.position - b.position);

test('a key is remembered for an hour, and matches only if all bits of its hash are equal', () => {
  const sequences = new LastSequences();
  const [id, sequence] = keyOf(1);
  sequences.add(id, sequence);
  const isKnownAt = (minute: number) => sequences.has(...keyOf(1, minute));
  assert.deepEqual([-5, 0, KEY_MINUTES, KEY_MINUTES + 1].map(isKnownAt), [true, true, true, false]);
  assert.deepEqual([sequences.has(id, sequence - 2 ** 22), sequences.has(id, sequence + 2 ** 22)], [false, false]);
  assert.deepEqual(sequences.add(...keyOf(2, KEY_MINUTES + 1)), [id]);
});

test('a full table forgets its oldest key but no publisher, and a truncation restores the key', () => {
  const table = new PublisherTable();
  publish(table, 0, [7, 1]);
  for (let i = 1; i <= RECENT_KEYS_MAX + 1; i++) publish(table, i, keyOf(i));
  const positions = () => [
    table.positionOf(7, 1),
    ...[1, 2, RECENT_KEYS_MAX + 1].map((i) => table.positionOf(...keyOf(i))),
  ];
  assert.deepEqual(positions(), [0, -1, 2, RECENT_KEYS_MAX + 1]);
  table.truncate(RECENT_KEYS_MAX);
  assert.deepEqual(positions(), [0, 1, 2, -1]);
});

test('a diff sync transfers a full table, although it does not fit into one frame', () => {
  const turn = turnQueue();
  const replica = new Replica(1, new MemoryReplicaStore(turn, new MemoryMessageStore(turn)), 0);
  const rows = Array.from({ length: RECENT_KEYS_MAX }, (_, position) => {
    const [publisherId, sequence] = keyOf(position);
    return { publisherId, sequence, position };
  });
  replica.publishers.replace(rows);
  const head = { kind: ReplicationKind.join, queueId: 1, epoch: 1, feedId: 1, incarnation: 1, assignment: 1 };
  const join = { ...head, metadataIndex: 1, last: -1, watermark: -1, hasHoles: false, isSyncOpen: true, history: [] };
  const frames = answerJoin(replica, join, false).frames.map((frame) => decodeFrame(frame));
  assert.deepEqual(
    frames.flatMap((frame) => (frame.kind === ReplicationKind.sync ? frame.publishers : [])),
    rows,
  );
});

test('truncations and restarts do not change the final contents of the table and its stored rows', () => {
  for (let seed = 1; seed <= 20; seed++) {
    const random = new Random(seed);
    const table = new PublisherTable();
    const log: [number, number][] = [];
    const disk = new Map<number, PublisherRow>();
    let committed = 0;
    const commit = (): void => {
      committed = log.length;
      for (const row of table.commit(committed - 1)) {
        if (row.sequence < 0) disk.delete(row.publisherId);
        else disk.set(row.publisherId, row);
      }
    };
    for (let step = 0, minute = 0; step < 2000; step++) {
      minute += random.below(200) === 0 ? 70 : random.below(2);
      log.push(keyOf(random.below(300), minute - random.below(3)));
      publish(table, log.length - 1, log.at(-1)!);
      const event = random.below(30);
      if (event === 0) {
        log.length -= random.below(log.length - committed + 1);
        table.truncate(log.length - 1);
      } else if (event < 3) commit();
      if (event === 2) table.replace([...disk.values()]);
    }
    commit();
    const steady = new PublisherTable();
    for (const [position, key] of log.entries()) publish(steady, position, key);
    const expected = sorted(steady.all(log.length));
    assert.deepEqual([sorted(table.all(log.length)), sorted(disk.values())], [expected, expected], `seed ${seed}`);
  }
});
