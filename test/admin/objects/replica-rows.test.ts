/** The replica columns of list_queues, for combinations of running and synchronised replicas. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import { MetadataState } from '../../../cluster/metadata/state.ts';
import type { QueueRow } from '../../../node/admin/objects/queue-row.ts';
import type { QueueReplicas } from '../../../node/admin/objects/replica-rows.ts';
import { queueColumns } from '../../../node/admin/tables/columns.ts';
import { QueueCounters } from '../../../node/broker/meters/queue-counters.ts';
import type { QueueStatus } from '../../../node/broker/queue/queue.ts';

interface Described {
  readonly type?: 'classic' | 'quorum';
  readonly policy?: Readonly<Record<string, unknown>>;
  /**
   * The replicas, such as `a b- c!`. The first is the leader. `-` means down, `!` not synchronised, `?` half
   * synchronised.
   */
  readonly replicas: string;
  readonly isShort?: boolean;
  readonly isSyncStopped?: boolean;
}

function rowOf({
  type = 'classic',
  policy = {},
  replicas,
  isShort = false,
  isSyncStopped = false,
}: Described): QueueRow {
  const rows = replicas.split(' ').map((word, place) => ({
    nodeName: word[0]!,
    isLeader: place === 0,
    isInSync: !/[!?]/.test(word),
    isMarked: false,
    isRunning: !word.includes('-'),
    synced: word.includes('?') ? 0.5 : word.includes('!') ? 0 : 1,
    lag: null,
  }));
  const known: QueueReplicas = { rows, minInSync: Math.floor(rows.length / 2) + 1, isShort, isSyncStopped };
  return {
    view: new MetadataState(),
    definition: { id: 7, name: 'q', type, owner: null } as QueueDefinition, // only the members that the columns read
    queue: null,
    status: { state: 'idle', ready: 9, unsettled: 1 } as QueueStatus,
    nodeName: 'a',
    policies: { policy: null, operatorPolicy: null, definition: policy, tooComplex: [] },
    replicas: known,
  };
}

const shown = (row: QueueRow, ...names: readonly string[]) => names.map((name) => queueColumns.columns[name]!(row));

test('the mirror columns list the running mirrors and the synchronised ones', () => {
  const ha = { 'ha-mode': 'all' };
  const cases: readonly (readonly [row: Described, mirrors: unknown, synchronised: unknown])[] = [
    [{ replicas: 'a' }, null, null],
    [{ replicas: 'a', policy: ha }, [], []],
    [{ replicas: 'a b c', policy: ha }, ['<b.7>', '<c.7>'], ['<b.7>', '<c.7>']],
    [{ replicas: 'a b! c-', policy: ha }, ['<b.7>'], []],
    [{ replicas: 'a b c', type: 'quorum' }, null, null],
  ];
  for (const [described, mirrors, synchronised] of cases) {
    const row = rowOf(described);
    assert.deepEqual(shown(row, 'slave_pids', 'synchronised_slave_pids'), [mirrors, synchronised], described.replicas);
    assert.deepEqual(shown(row, 'mirror_pids', 'synchronised_mirror_pids'), [mirrors, synchronised]);
  }
});

test('a quorum queue lists all its members and those that are online', () => {
  const row = rowOf({ replicas: 'a b c-', type: 'quorum' });
  assert.deepEqual(shown(row, 'leader', 'members', 'online'), ['a', ['a', 'b', 'c'], ['a', 'b']]);
});

test('the state shows missing and unsynchronised replicas', () => {
  const cases: readonly (readonly [row: Described, state: string])[] = [
    [{ replicas: 'a' }, 'running'],
    [{ replicas: 'a b c' }, 'running'],
    [{ replicas: 'a b c-' }, 'running'], // two of three confirm
    [{ replicas: 'a b- c-' }, 'minority'],
    [{ replicas: 'a b c!' }, 'unsynchronised'],
    [{ replicas: 'a b c?' }, '{syncing, 5}'],
    [{ replicas: 'a b c?', isSyncStopped: true }, 'unsynchronised'],
    [{ replicas: 'a b c?', type: 'quorum' }, 'running'],
    [{ replicas: 'a b- c-', type: 'quorum' }, 'minority'],
    [{ replicas: 'a b? c!', type: 'quorum', isShort: true }, 'minority'],
    [{ replicas: 'a b? c!', type: 'quorum' }, 'running'], // it grows from one replica
  ];
  for (const [described, state] of cases)
    assert.deepEqual(shown(rowOf(described), 'state'), [state], described.replicas);
  assert.deepEqual(shown({ ...rowOf({ replicas: 'a' }), status: null }, 'state'), ['down']);
  const definition = { replication: { neededCount: 2 } } as QueueDefinition;
  const elected = (replicas: string) => ({ ...rowOf({ replicas, isShort: true }), definition, status: null });
  assert.deepEqual([...shown(elected('a b?'), 'state'), ...shown(elected('a- b?'), 'state')], ['minority', 'down']);
});

test('the progress of a synchronisation is a number, also if an older leader reports only the state', () => {
  for (const [described, count] of [
    [{ replicas: 'a b c?' }, 5],
    [{ replicas: 'a b c' }, null],
    [{ replicas: 'a b c!' }, null],
    [{ replicas: 'a b c?', isSyncStopped: true }, null],
    [{ replicas: 'a b c?', type: 'quorum' }, null],
    [{ replicas: 'a b- c?', isShort: true }, null],
  ] as const) {
    assert.deepEqual(shown(rowOf(described), 'sync_messages'), [count]);
  }
});

test('the condition names the most serious problem of consumers and replicas', () => {
  const full = { isActive: true, unsettled: 100, oldestUnsettledMs: 60_000, stalledMs: 60_000 };
  const busy = { ...full, oldestUnsettledMs: 50_000, stalledMs: 10 };
  const slow = { ...full, stalledMs: null };
  for (const [replicas, consumers, expected] of [
    ['a b c', [busy], null],
    ['a b c', [{ ...busy, oldestUnsettledMs: 100_000, stalledMs: 1000 }], null],
    ['a b c', [{ ...busy, unsettled: 1, oldestUnsettledMs: 9000, stalledMs: 9000 }], null],
    ['a b c', [full], 'stuck'],
    ['a b c', [full, busy], 'slow'],
    ['a b c', [{ ...full, stalledMs: null }], 'slow'],
    ['a b c', [{ ...busy, stalledMs: 59_999 }], null], // the first job of the queue
    ['a b c', [{ ...busy, stalledMs: 60_000 }], 'stuck'],
    ['a b c-!', [full, { ...busy, isActive: false }], 'stuck'],
    ['a b- c-', [full], 'minority'],
    ['a b! c-', [busy], 'minority'],
    ['a b c-', [busy], 'stuck'], // confirms wait for c
    ['a b c-!', [slow], 'slow'],
    ['a b c?', [slow], 'slow'],
    ['a b c', [{ ...slow, progressMs: 1000 }], null],
    ['a b c-!', [busy], 'replica down'],
    ['a b c?', [busy], 'unsynchronised'],
  ] as const) {
    const row = rowOf({ replicas });
    const counters = new QueueCounters();
    const live = {
      definition: { ...row.definition, arguments: [] },
      status: { ...row.status!, consumers: consumers.length },
      queue: { consumers: () => consumers, counters } as unknown as QueueRow['queue'], // only the members that the column reads
    };
    assert.deepEqual(shown({ ...row, ...live }, 'condition'), [expected], JSON.stringify([replicas, consumers]));
  }
});
