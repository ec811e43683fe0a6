/**
 * Tests which changes the record of a queue's replicas accepts.
 */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import * as fc from 'fast-check';
import type { Command, CommandReply } from '../../../cluster/metadata/commands.ts';
import { rowKey } from '../../../cluster/metadata/definitions.ts';
import { stateFromRows } from '../../../cluster/metadata/snapshot.ts';
import { queue } from '../builders.ts';

import { added, alter, KEY, refusal, world } from './record-world.ts';

describe('declare', () => {
  test('when a queue is placed, all running replicas are in sync, because it is empty', () => {
    const { queue: found } = world();
    assert.deepEqual(found().replication, {
      version: 1,
      replicas: ['A', 'B', 'C'].map((nodeId) => ({ nodeId, assignment: 1 })),
      inSync: ['A', 'B', 'C'],
      marked: [],
      minInSync: 2,
      promoteOnFailure: 'when-synced',
    });
    assert.equal(found().leader, 'A');
  });

  test('a node that is down when a queue is declared has a replica, which is not in sync', () => {
    const w = world();
    w.down('B');
    w.send({
      type: 'declare-queue',
      queue: queue({ name: 'q2' }),
      nodeId: 'B',
      placement: { replicas: ['B', 'C'], minInSync: 1, promoteOnFailure: 'always' },
    });
    const found = w.state.get('queues', rowKey('/', 'q2'))!;
    assert.equal(found.leader, 'C');
    assert.deepEqual(found.replication?.inSync, ['C']);
    assert.deepEqual(
      found.replication?.replicas.map((r) => r.nodeId),
      ['B', 'C'],
    );
  });

  test('rows of a release without replicas are read as queues with one replica', () => {
    const { replication: _, ...old } = queue({ id: 7, leader: 'A', epoch: 3 });
    const state = stateFromRows(new Map([['queues', new Map([[KEY, JSON.stringify(old)]])]]));
    assert.equal(state.get('queues', KEY)?.replication, null);
  });
});

describe('rule roster-version: a change names the version of the record that it is based on', () => {
  for (const [what, changes] of [
    ['epoch', { epoch: 9 }],
    ['version', { version: 9 }],
  ] as const) {
    test(`a change for another ${what} is refused and has no effect`, () => {
      const w = world();
      const before = w.queue();
      assert.match(
        refusal(alter(w, ['A', 'B'], changes)),
        /decided on epoch \d+ version \d+, the record is at epoch 1 version 1/,
      );
      assert.equal(w.queue(), before);
    });
  }

  test('an accepted change raises the version by one, and the same change is then refused', () => {
    const w = world();
    assert.equal(alter(w, ['A', 'B']).type, 'ok');
    assert.equal(w.queue().replication?.version, 2);
    refusal(alter(w, ['A', 'C'], { version: 1 }));
  });

  test('a queue that is declared again with the same name is a different queue', () => {
    const w = world();
    w.send({ type: 'delete-queue', vhost: '/', name: 'q', id: null });
    const command: Command = {
      type: 'alter-in-sync',
      queue: w.ref,
      epoch: 1,
      version: 1,
      inSync: ['A'],
      marked: [],
      added: [],
    };
    assert.equal(w.send(command).type, 'not-found');
  });
});

describe('members', () => {
  test('rule min-in-sync: the set does not shrink below the floor of disc members', () => {
    const w = world();
    assert.equal(alter(w, ['A', 'B']).type, 'ok');
    assert.match(refusal(alter(w, ['A'])), /1 replica on disc nodes would stay in sync, expected at least 2/);
  });

  test('F15: a member without a disk does not count for the floor, and is never the last one', () => {
    const w = world(['A', 'R'], 1);
    w.send({ type: 'move-leader', queue: w.ref, epoch: 1, version: 1, to: 'R' });
    assert.equal(w.queue().leader, 'R');
    assert.match(refusal(alter(w, ['R'])), /0 replicas on disc nodes would stay in sync, expected at least 1/);
  });

  test('F3, rule same-incarnation: a replica that joins the set must be the incarnation that answered', () => {
    const w = world();
    alter(w, ['A', 'B']);
    w.restart('C');
    assert.match(
      refusal(alter(w, ['A', 'B', 'C'], { added: [added(w, 'C', { incarnation: 1 })] })),
      /C is at incarnation 2, 1 was in sync/,
    );
    assert.match(refusal(alter(w, ['A', 'B', 'C'])), /comes in, or loses its mark, without its incarnation/);
    assert.equal(alter(w, ['A', 'B', 'C'], { added: [added(w, 'C')] }).type, 'ok');
  });

  test('F4, rule assignment-number: a replica that is removed and added again is a new assignment', () => {
    const w = world();
    alter(w, ['A', 'B']);
    const before = added(w, 'C');
    const set = (replicas: readonly string[]): CommandReply =>
      w.send({
        type: 'set-replicas',
        queue: w.ref,
        version: w.queue().replication!.version,
        replicas,
        minInSync: 2,
        promoteOnFailure: 'when-synced',
      });
    assert.equal(set(['A', 'B']).type, 'ok');
    assert.equal(set(['A', 'B', 'C']).type, 'ok');
    assert.match(refusal(alter(w, ['A', 'B', 'C'], { added: [before] })), /C has assignment 4, 1 was in sync/);
  });

  test('a change cannot remove the leader from the set, add a node without a replica, or mark a member', () => {
    const w = world();
    assert.match(refusal(alter(w, ['B', 'C'])), /the leader must be in sync/);
    assert.match(refusal(alter(w, ['A', 'B', 'R'])), /R holds no replica/);
    assert.match(refusal(alter(w, ['A', 'B'], { marked: ['B'] })), /only a registration marks/);
  });

  test('rule safe-removal: a policy removes neither a member that the floor needs nor the leader', () => {
    const w = world();
    const set = (replicas: readonly string[], minInSync: number): CommandReply =>
      w.send({
        type: 'set-replicas',
        queue: w.ref,
        version: w.queue().replication!.version,
        replicas,
        minInSync,
        promoteOnFailure: 'when-synced',
      });
    assert.match(refusal(set(['B', 'C'], 2)), /its leader can't be removed/);
    assert.match(refusal(set(['A'], 2)), /expected at least 2/);
    assert.equal(set(['A'], 1).type, 'ok');
    assert.deepEqual(w.queue().replication?.inSync, ['A']);
  });
});

test('after any changes, members have replicas, the leader is a member, versions rise, epochs never fall, and a disc node stays', async () => {
  const ids = ['A', 'B', 'C', 'R'];
  const id = fc.constantFrom(...ids);
  const ids4 = fc.uniqueArray(id);
  const step = fc.oneof(
    fc.record({ do: fc.constant('alter' as const), inSync: ids4, marked: ids4 }),
    fc.record({ do: fc.constant('set' as const), replicas: ids4, minInSync: fc.integer({ min: 1, max: 3 }) }),
    fc.record({ do: fc.constant('move' as const), to: id }),
    fc.record({ do: fc.constant('promote' as const), to: id }),
    fc.record({ do: fc.constantFrom('down' as const, 'up' as const, 'restart' as const), nodeId: id }),
  );
  await fc.assert(
    fc.property(
      fc.constantFrom('when-synced' as const, 'always' as const),
      fc.boolean(),
      fc.array(step, { maxLength: 40 }),
      (promote, isUpgraded, steps) => {
        const w = world(['A', 'B', 'C'], 2, promote);
        if (isUpgraded) w.upgrade();
        for (const s of steps) {
          const before = w.queue();
          const { epoch } = before;
          const { version } = before.replication!;
          const at = { queue: w.ref, epoch, version };
          if (s.do === 'alter') {
            const adds = s.inSync
              .filter((nodeId) => before.replication!.replicas.some((r) => r.nodeId === nodeId))
              .map((nodeId) => added(w, nodeId));
            w.send({ type: 'alter-in-sync', ...at, inSync: s.inSync, marked: s.marked, added: adds });
          } else if (s.do === 'set') {
            w.send({
              type: 'set-replicas',
              queue: w.ref,
              version,
              replicas: s.replicas,
              minInSync: s.minInSync,
              promoteOnFailure: promote,
            });
          } else if (s.do === 'move') w.send({ type: 'move-leader', ...at, to: s.to });
          else if (s.do === 'promote')
            w.send({ type: 'promote-replica', ...at, to: s.to, incarnation: w.state.get('nodes', s.to)!.incarnation });
          else w[s.do](s.nodeId);
          const after = w.queue();
          const record = after.replication!;
          const holders = record.replicas.map((r) => r.nodeId);
          assert.ok(record.inSync.every((member) => holders.includes(member)));
          assert.ok(record.marked.every((member) => record.inSync.includes(member)));
          assert.ok(after.leader === '' || record.inSync.includes(after.leader));
          assert.ok(record.version === version ? after === before || after.epoch === epoch : record.version > version);
          assert.ok(after.epoch >= epoch);
          if (after.leader !== before.leader) assert.ok(after.epoch > epoch);
          const discs = (set: readonly string[]): number => set.filter((member) => member !== 'R').length;
          if (discs(before.replication!.inSync) > 0 && s.do !== 'promote') assert.ok(discs(record.inSync) > 0);
        }
      },
    ),
  );
});
