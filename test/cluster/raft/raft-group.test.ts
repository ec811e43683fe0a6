/**
 * The raft group with a store that loses unsynced data.
 *
 * Goal: answered proposals survive. Method: propose, cut the power at a random moment, and start again with
 * the remaining data, many times. Then compare the answered proposals with the log.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { PEER_FRAME_BYTES_MAX } from '../../../cluster/peer-network.ts';
import { changedMembership } from '../../../cluster/raft/membership.ts';
import { Message, MessageType } from '../../../cluster/raft/port.ts';
import { PROPOSAL_CHARS_MAX, PROPOSALS_MAX } from '../../../cluster/raft/raft-group.ts';
import type { Membership } from '../../../cluster/raft/raft-log.ts';
import { toShape } from '../../../cluster/raft/raft-wire.ts';
import { COMMAND_CHARS_MAX } from '../../../cluster/raft-driver/proposals.ts';
import { encodeRaftMessage } from '../../../proto/peer/raft-frames.ts';
import { SimDisk } from '../sim-raft-store.ts';
import { converse, Member } from './member.ts';

test('a single voter leads after its first commit, without a tick', () => {
  const member = new Member('a', new SimDisk(), { founds: true });
  assert.equal(member.propose('too early'), 'no leader is known');
  member.loop.run();
  assert.deepEqual(member.leaders, ['a']);
  assert.equal(member.group.status.isLeader, true);
  assert.deepEqual(member.members, { voters: ['a'], learners: [] });
  assert.equal(member.propose('one'), null);
  member.loop.run();
  assert.deepEqual(member.committed, ['one']);
});

test('the proposals of one turn share a commit, and those that arrive during that commit share the next', () => {
  const member = new Member('a', new SimDisk(), { founds: true });
  member.loop.run();
  const before = member.store.syncCount;
  for (let i = 0; i < 50; i++) member.propose(`first ${i}`);
  member.loop.run(1); // the turn ends, and its commit is running
  for (let i = 0; i < 50; i++) member.propose(`second ${i}`);
  member.loop.run();
  assert.equal(member.committed.length, 100);
  assert.equal(member.store.syncCount - before, 2);
});

test('nothing counts as committed before it is synced', () => {
  const member = new Member('a', new SimDisk(), { founds: true });
  member.loop.run();
  member.store.isHeld = true;
  member.propose('one');
  member.loop.run();
  assert.deepEqual(member.committed, []);
  member.store.release();
  member.loop.run();
  assert.deepEqual(member.committed, ['one']);
});

test('a node that has applied a change of members knows it after a power failure', () => {
  const disk = new SimDisk();
  const member = new Member('a', disk, { founds: true });
  member.loop.run();
  assert.equal(member.group.proposeMembership({ type: 'add-learner', nodeId: 'b' }), null);
  member.loop.run();
  disk.losePower(0);
  assert.deepEqual(new Member('a', disk, { founds: false }).members, { voters: ['a'], learners: ['b'] });
});

test('for objects that end with the process, a voter without peers does not wait for its disk', () => {
  const member = new Member('a', new SimDisk(), { founds: true });
  member.loop.run();
  const syncsOf = (act: () => void): number => {
    const before = member.store.syncCount;
    act();
    member.loop.run();
    return member.store.syncCount - before;
  };
  assert.equal(
    syncsOf(() => member.propose('short-lived', true)),
    0,
  );
  member.store.isHeld = true;
  member.propose('on a disk that is busy', true);
  member.loop.run();
  assert.deepEqual(member.committed, ['short-lived', 'on a disk that is busy']);
  member.store.release();
  member.loop.run();
  const both = () => {
    member.propose('short-lived', true);
    member.propose('lasting');
  };
  assert.equal(syncsOf(both), 1, 'beside what lasts');
  assert.equal(
    syncsOf(() => member.group.proposeMembership({ type: 'add-learner', nodeId: 'b' })),
    2,
    'a change of the members, and that it was applied',
  );
  assert.equal(
    syncsOf(() => member.propose('short-lived', true)),
    1,
    'with somebody who may keep it',
  );
});

test('if the disk accepts no writes, only a limited number of entries is committed without it', () => {
  const member = new Member('a', new SimDisk(), { founds: true });
  member.loop.run();
  member.store.isHeld = true;
  for (let i = 0; i < 10_000; i++) {
    member.propose('short-lived', true);
    if (i % 100 === 0) member.loop.run();
  }
  member.loop.run();
  assert.ok(member.committed.length <= 4096, `${member.committed.length} committed`);
  member.store.release();
  member.loop.run();
  assert.equal(member.committed.length, 10_000);
});

test('no answered proposal of a durable object is lost or applied twice, whenever the power fails', async () => {
  const lives = fc.array(
    fc.record({
      proposals: fc.integer({ min: 0, max: 30 }),
      calls: fc.integer({ min: 0, max: 60 }),
      kept: fc.double({ min: 0, max: 0.999, noNaN: true }),
    }),
    { minLength: 1, maxLength: 12 },
  );
  await fc.assert(
    fc.property(lives, (plan) => {
      const disk = new SimDisk();
      const answered: string[] = [];
      let number = 0;
      for (const life of plan) {
        const member = new Member('a', disk, { founds: true });
        const known = member.committed.length;
        member.loop.run(12);
        for (let i = 0; i < life.proposals; i++) {
          const isShortLived = number % 5 < 2;
          member.propose(`${isShortLived ? 's' : 'p'}${number++}`, isShortLived);
          if (i % 7 === 0) member.loop.run(1);
        }
        member.loop.run(life.calls);
        assert.deepEqual(member.faults, []);
        for (const data of member.committed.slice(known)) {
          if (data.startsWith('p') && !answered.includes(data)) answered.push(data);
        }
        if (member.appliedIndex > 20 && life.calls % 2 === 0) {
          const index = member.appliedIndex - 5;
          member.rows.compact(index, member.group.status.term);
          // The log in memory need not be truncated, because the process ends here.
        }
        member.store.kill();
        disk.losePower(life.kept);
      }
      const last = new Member('a', disk, { founds: true });
      last.loop.run();
      assert.deepEqual(last.faults, []);
      assert.deepEqual(
        last.committed.filter((data) => answered.includes(data)),
        answered,
      );
      assert.equal(new Set(last.committed).size, last.committed.length);
    }),
    { numRuns: 200 },
  );
});

test('too many proposals and too much text are refused, and the errors have the numbers', () => {
  const member = new Member('a', new SimDisk(), { founds: true });
  member.loop.run();
  member.store.isHeld = true;
  for (let i = 0; i < PROPOSALS_MAX; i++) assert.equal(member.propose('p'), null);
  assert.equal(member.propose('p'), `${PROPOSALS_MAX} changes are already waiting, the limit is ${PROPOSALS_MAX}`);
  member.store.release();
  member.loop.run();
  assert.equal(member.committed.length, PROPOSALS_MAX);
  member.store.isHeld = true;
  const text = 'x'.repeat(1024 * 1024);
  let taken = 0;
  while (member.propose(text) === null) taken++;
  assert.equal(taken, PROPOSAL_CHARS_MAX / text.length);
  assert.match(member.propose(text) ?? '', /the waiting changes would have \d+ characters, the limit is 67108864/);
});

test('a group that stops refuses waiting proposals', () => {
  const member = new Member('a', new SimDisk(), { founds: true });
  member.loop.run();
  member.propose('one');
  member.group.stop();
  member.loop.run();
  assert.deepEqual(member.refused, ['the node is stopping']);
  assert.equal(member.propose('two'), 'the node is stopping');
});

test('members change one at a time, and the last one stays', () => {
  const three: Membership = { voters: ['a', 'b'], learners: ['c'] };
  const cases = [
    ['add-learner', 'd', { voters: ['a', 'b'], learners: ['c', 'd'] }],
    ['add-learner', 'a', { voters: ['b'], learners: ['c', 'a'] }],
    ['add-learner', 'c', 'c is a learner already'],
    ['add-learner', '', 'a member needs an id'],
    ['add-voter', 'c', { voters: ['a', 'b', 'c'], learners: [] }],
    ['add-voter', 'b', 'b votes already'],
    ['add-voter', 'd', 'd must be a learner before it votes'],
    ['remove', 'b', { voters: ['a'], learners: ['c'] }],
    ['remove', 'c', { voters: ['a', 'b'], learners: [] }],
    ['remove', 'd', 'd is not a member'],
  ] as const;
  for (const [type, nodeId, expected] of cases) {
    assert.deepEqual(changedMembership(three, { type, nodeId }), expected, `${type} ${nodeId}`);
  }
  const one: Membership = { voters: ['a'], learners: [] };
  assert.equal(changedMembership(one, { type: 'remove', nodeId: 'a' }), 'a is the last voter');
});

test('a founder admits a second and third member, which then work without it', () => {
  const members = new Map([['a', new Member('a', new SimDisk(), { founds: true })]]);
  const a = members.get('a')!;
  converse(members);
  for (const text of ['one', 'two']) a.propose(text);
  converse(members);
  for (const id of ['b', 'c']) {
    members.set(id, new Member(id, new SimDisk(), { founds: false }));
    assert.equal(a.group.proposeMembership({ type: 'add-learner', nodeId: id }), null);
    assert.equal(
      a.group.proposeMembership({ type: 'add-voter', nodeId: id }),
      'a change of the members is not applied yet',
    );
    converse(members);
    assert.equal(a.group.proposeMembership({ type: 'add-voter', nodeId: id }), null);
    converse(members);
  }
  const [b, c] = [members.get('b')!, members.get('c')!];
  for (const member of [a, b, c]) {
    assert.deepEqual(member.members, { voters: ['a', 'b', 'c'], learners: [] });
    assert.deepEqual(member.committed, ['one', 'two']);
  }
  assert.equal(b.propose('by b'), null, 'a follower passes it on');
  converse(members);
  members.delete('a');
  for (let tick = 0; tick < 60; tick++) {
    b.group.tick();
    if (tick > 5) c.group.tick();
    converse(members);
  }
  assert.equal(b.group.status.leader, c.group.status.leader);
  const leader = b.group.status.isLeader ? b : c;
  assert.equal(leader.propose('without a'), null);
  converse(members);
  for (const member of [b, c]) assert.deepEqual(member.committed, ['one', 'two', 'by b', 'without a']);
  assert.deepEqual([...a.faults, ...b.faults, ...c.faults], []);
});

for (const [role, isSentFirst] of [
  ['voter', true],
  ['learner', false],
] as const) {
  test(`an entry goes to a ${role} ${isSentFirst ? 'during' : 'after'} the leader's sync, and is committed after it`, () => {
    const [a, b] = [
      new Member('a', new SimDisk(), { founds: true }),
      new Member('b', new SimDisk(), { founds: false }),
    ];
    const members = new Map(Object.entries({ a, b }));
    converse(members);
    assert.equal(a.group.proposeMembership({ type: 'add-learner', nodeId: 'b' }), null);
    converse(members);
    if (role === 'voter') assert.equal(a.group.proposeMembership({ type: 'add-voter', nodeId: 'b' }), null);
    converse(members);
    const { lastIndex } = b.group.status;
    a.store.isHeld = true;
    a.propose('one');
    converse(members);
    assert.deepEqual([b.group.status.lastIndex > lastIndex, a.committed, b.committed], [isSentFirst, [], []]);
    a.store.release();
    converse(members);
    assert.deepEqual([a.committed, b.committed], [['one'], ['one']]);
  });
}

test('a leadership is handed over, and a removed member no longer takes part in the group', () => {
  const members = new Map([['a', new Member('a', new SimDisk(), { founds: true })]]);
  const a = members.get('a')!;
  converse(members);
  members.set('b', new Member('b', new SimDisk(), { founds: false }));
  const b = members.get('b')!;
  for (const type of ['add-learner', 'add-voter'] as const) {
    assert.equal(a.group.proposeMembership({ type, nodeId: 'b' }), null);
    converse(members);
  }
  assert.equal(a.group.proposeMembership({ type: 'remove', nodeId: 'a' }), 'a leader hands over before it is removed');
  a.group.transferLeadership('b');
  converse(members);
  assert.equal(b.group.status.isLeader, true);
  a.group.transferLeadership('b');
  a.loop.run();
  assert.deepEqual(a.sent, [], 'who leads no more has nothing to hand over, and speaks for nobody else');
  assert.equal(a.group.proposeMembership({ type: 'remove', nodeId: 'b' }), 'only the leader changes the members');
  assert.equal(b.group.proposeMembership({ type: 'remove', nodeId: 'a' }), null);
  converse(members);
  assert.deepEqual(b.members, { voters: ['b'], learners: [] });
  b.propose('alone');
  converse(members);
  assert.deepEqual(b.committed, ['alone']);
});

test('after a slow sync, a hand-over that its successor ignores ends within the election time-out', () => {
  const members = new Map([...'ab'].map((id) => [id, new Member(id, new SimDisk(), { founds: id === 'a' })]));
  const a = members.get('a')!;
  converse(members);
  for (const type of ['add-learner', 'add-voter'] as const) {
    assert.equal(a.group.proposeMembership({ type, nodeId: 'b' }), null);
    converse(members);
  }
  a.propose('slow');
  a.loop.run(1);
  a.group.tick(40);
  converse(members);
  assert.equal(a.group.hasSlowSyncs, true);
  a.group.transferLeadership('b');
  a.loop.run();
  assert.equal(a.sent.splice(0).length, 1);
  for (let tick = 0; tick < 10; tick++) {
    a.group.tick();
    converse(members);
  }
  a.propose('next');
  converse(members);
  assert.deepEqual([a.committed, a.refused], [['slow', 'next'], []]);
});

test('a former leader sends nothing in the name of a member whose proposal arrives late', () => {
  const members = new Map(['a', 'b', 'c'].map((id) => [id, new Member(id, new SimDisk(), { founds: id === 'a' })]));
  const [a, b, c] = [members.get('a')!, members.get('b')!, members.get('c')!];
  converse(members);
  for (const nodeId of ['b', 'c']) {
    for (const type of ['add-learner', 'add-voter'] as const) {
      assert.equal(a.group.proposeMembership({ type, nodeId }), null);
      converse(members);
    }
  }
  c.propose('late');
  c.loop.run();
  const [proposal] = c.sent.splice(0);
  assert.deepEqual([proposal?.type, proposal?.to], [MessageType.MsgProp, 'a']);
  a.group.transferLeadership('b');
  converse(members);
  assert.equal(b.group.status.isLeader, true);
  a.group.step(proposal!);
  a.loop.run();
  assert.deepEqual(a.sent, []);
});

test('a member that lags far behind gets messages of about a mebibyte, whatever the characters; a larger entry is sent alone', () => {
  const members = new Map([['a', new Member('a', new SimDisk(), { founds: true })]]);
  const a = members.get('a')!;
  converse(members);
  const entries = ['x'.repeat(10_000), '\u4e2d'.repeat(20_000), '\u4e2d'.repeat(COMMAND_CHARS_MAX)];
  for (const [text, count] of [
    [entries[0], 300],
    [entries[1], 300],
    [entries[2], 3],
    [entries[0], 300],
  ] as const) {
    for (let i = 0; i < count; i++) assert.equal(a.propose(text!), null);
    converse(members);
  }
  members.set('b', new Member('b', new SimDisk(), { founds: false }));
  assert.equal(a.group.proposeMembership({ type: 'add-learner', nodeId: 'b' }), null);
  let messages = 0;
  converse(members, (message) => {
    const { length } = encodeRaftMessage(toShape(message));
    messages++;
    if (message.entries.length > 1)
      assert.ok(length <= 1.1 * 1024 * 1024, `${message.entries.length} in ${length} bytes`);
    else assert.ok(length < PEER_FRAME_BYTES_MAX / 2, `${length} bytes`);
  });
  assert.ok(messages > 25, `${messages} messages`);
  assert.deepEqual(members.get('b')!.committed, a.committed);
});

test('entries that are not on disk yet are also sent in messages of about a mebibyte', () => {
  const members = new Map([['a', new Member('a', new SimDisk(), { founds: true })]]);
  const a = members.get('a')!;
  converse(members);
  members.set('b', new Member('b', new SimDisk(), { founds: false }));
  assert.equal(a.group.proposeMembership({ type: 'add-learner', nodeId: 'b' }), null);
  converse(members);
  for (let i = 0; i < 50; i++) assert.equal(a.propose('\u4e2d'.repeat(20_000)), null);
  let bytesMax = 0;
  converse(members, (message) => {
    bytesMax = Math.max(bytesMax, encodeRaftMessage(toShape(message)).length);
  });
  assert.ok(bytesMax > 500_000 && bytesMax <= 1.1 * 1024 * 1024, `${bytesMax} bytes`);
});

test('a member whose next entries were compacted gets a snapshot', () => {
  const members = new Map([['a', new Member('a', new SimDisk(), { founds: true })]]);
  const a = members.get('a')!;
  converse(members);
  for (let i = 0; i < 20; i++) a.propose(`p${i}`);
  converse(members);
  const disk = a.store.disk;
  a.rows.compact(a.appliedIndex, a.group.status.term);
  a.loop.run();
  a.store.kill();
  members.set('a', new Member('a', disk, { founds: true }));
  members.set('b', new Member('b', new SimDisk(), { founds: false }));
  const again = members.get('a')!;
  converse(members);
  assert.equal(again.group.proposeMembership({ type: 'add-learner', nodeId: 'b' }), null);
  converse(members);
  const b = members.get('b')!;
  assert.deepEqual(b.committed, again.committed);
  assert.equal(b.committed.length, 20);
  again.propose('behind the snapshot');
  converse(members);
  assert.equal(b.committed.at(-1), 'behind the snapshot');
  b.store.kill();
  const restarted = new Member('b', b.store.disk, { founds: false });
  restarted.loop.run();
  assert.deepEqual(restarted.committed, again.committed);
  assert.deepEqual(restarted.faults, []);
});

test('messages for another node and unexpected answers are dropped', () => {
  const member = new Member('a', new SimDisk(), { founds: true });
  member.loop.run();
  assert.equal(member.group.step(new Message({ type: MessageType.MsgHeartbeat, from: 'b', to: 'c', term: 9 })), false);
  for (const type of [MessageType.MsgReadIndex, MessageType.MsgReadIndexResp]) {
    assert.equal(member.group.step(new Message({ type, from: 'b', to: 'a', term: 9 })), false);
  }
  let taken = 0;
  while (member.group.step(new Message({ type: MessageType.MsgHeartbeatResp, from: 'b', to: 'a', term: 2 }))) taken++;
  assert.equal(taken, 4096);
});

test('rule register-first: a member stops without an answer if a heartbeat proves that its disk has lost a term or entries', () => {
  const cases = [
    { laterTerms: 0, laterEntries: 1 },
    { laterTerms: 1, laterEntries: 0 },
  ];
  for (const { laterTerms, laterEntries } of cases) {
    const { group, loop, faults, sent } = new Member('a', new SimDisk(), { founds: true });
    loop.run();
    const [term, commit] = [group.status.term + laterTerms, group.status.lastIndex + laterEntries];
    group.step(new Message({ type: MessageType.MsgHeartbeat, from: 'b', to: 'a', term, commit }));
    group.step(new Message({ type: MessageType.MsgVote, from: 'c', to: 'a', term: 9, logTerm: 9, index: 99 }));
    loop.run();
    assert.deepEqual([faults.map(({ message }) => message), sent], [['lost writes'], []]);
  }
});

test('a log without the applied entries is refused', () => {
  const disk = new SimDisk();
  const member = new Member('a', disk, { founds: true });
  member.loop.run();
  disk.entries.clear();
  assert.throws(
    () => new Member('a', disk, { founds: true }),
    /the metadata is applied up to index \d, but the log holds entries 1 to 0: entries are missing/,
  );
});
