/**
 * Traces F6, F7 and F9 to F12, as in stories.test.ts. They are about followers that were away, repeated
 * requests of clients, and the contents of disks.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ReplicationKind } from '../../../proto/peer/replication-frames.ts';
import { ALL, ScriptedWorld, story } from './model/scripted-world.ts';

/** The leader keeps no committed operations in memory, so a follower that was away needs a diff sync. */
const SHORT = { tailBytesMax: 0 };

/** c was away while messages were published. Now it has a link with a. */
function withReturning(world: ScriptedWorld, publishes: number): void {
  world.separate('c');
  world.agree(['a', 'b', 'x']);
  for (let i = 0; i < publishes; i++) world.client.publish(true);
  world.pump(['a', 'b', 'x']);
  assert.equal(world.truth.confirmed.size, publishes);
  world.connect('a', 'c');
}

/** c knows the live messages and has requested them. */
function beginSync(world: ScriptedWorld): void {
  const c = world.node('c');
  while (c.applyNext());
  assert.ok(c.tryJoin());
  world.arrive('c', 'a');
  world.arrive('a', 'c');
  assert.ok(c.replica!.isSyncOpen);
}

story('F6a: a settle that is not committed does not travel with a diff sync', 'diffP', (broken) => {
  const world = new ScriptedWorld(broken, SHORT);
  withReturning(world, 1);
  world.client.settle('1:0');
  world.arrive('x', 'a'); // b does not learn of it
  world.pump(['a', 'c']);
  world.applyFirst('alter');
  world.kill('a');
  world.end();
});

story('F6b: what a follower has from a lost tail does not stand for what its leader has there', 'diffCut', (broken) => {
  const world = new ScriptedWorld(broken, SHORT);
  world.truth.isPersistent.set(99, true);
  world.truth.onAppended(1, 0, 99);
  world.node('a').leader!.publish(true, 0, 0, Buffer.from([0, 0, 0, 99, 0]));
  world.pump(['a', 'c']); // b does not learn of it
  world.separate('c');
  world.kill('a');
  world.agree(['b', 'x']);
  world.miss();
  world.agree(['b', 'x']);
  for (let i = 0; i < 2; i++) {
    world.client.publish(true);
    world.pump(['b', 'x']);
  }
  assert.deepEqual([world.truth.confirmed.size, world.live('b'), world.live('c')], [2, [0, 1], [0]]);
  world.end();
});

story('F6c: a follower that crashed in the middle of a diff sync still lacks the rest', 'diffMark', (broken) => {
  const world = new ScriptedWorld(broken, SHORT);
  withReturning(world, 3);
  beginSync(world);
  world.store('c');
  world.crash(world.node('c'), false);
  world.restart('c');
  world.connect('a', 'c');
  world.agree(['a', 'b', 'c']);
  assert.deepEqual(world.live('c'), [0, 1, 2]);
});

story('F6d: a follower in the middle of a diff sync is not let in', 'diffAck', (broken) => {
  const world = new ScriptedWorld(broken, SHORT);
  withReturning(world, 1);
  beginSync(world);
  world.arrive('c', 'a'); // a begins to read the messages that c has requested
  assert.equal(world.applyFirst('alter'), false);
  world.end();
});

story('F6e: a message that is settled while it is fetched does not live again', 'diffWanted', (broken) => {
  const world = new ScriptedWorld(broken, SHORT);
  withReturning(world, 1);
  beginSync(world);
  world.deliver('c', 'a');
  assert.ok(world.node('a').log!.isReading);
  world.client.settle('1:0');
  world.arrive('x', 'a');
  for (let i = 0; i < 2; i++) {
    for (const nodeId of ['a', 'b']) {
      world.node(nodeId).flush();
      world.store(nodeId);
    }
    world.arrive('a', 'b');
    world.store('b');
    world.arrive('b', 'a');
  }
  world.node('a').advance();
  world.node('a').flush();
  world.arrive('a', 'c');
  assert.deepEqual(world.live('a'), []);
  world.node('a').log!.endRead(); // the result includes the message
  world.end();
});

story('F7a: the table of publishers comes with a diff sync', 'dedupSync', (broken) => {
  const world = new ScriptedWorld(broken, SHORT);
  world.separate('c');
  world.agree(['a', 'b', 'x']);
  world.client.publish(true);
  world.deliver('x', 'a');
  world.cut('a', 'x'); // before the confirm
  world.pump(['a', 'b']);
  const { leader } = world.node('a');
  leader!.settle(true, [leader!.watermark, leader!.watermark]); // it expires
  world.node('a').flush();
  world.truth.onSettleCommitted(1);
  world.connect('a', 'c');
  world.agree(['a', 'b', 'c']);
  assert.deepEqual(world.register.head.inSync, ['a', 'b', 'c']);
  for (const nodeId of ['a', 'b']) world.kill(nodeId);
  world.agree(['c', 'x']);
  assert.deepEqual(world.live('c'), [], 'it is not taken again');
});

story('F7b: a publish that was cut from a log is not known to it', 'dedupRoll', (broken) => {
  const world = new ScriptedWorld(broken);
  world.client.publish(true);
  world.deliver('x', 'a');
  world.down('a'); // by mistake, and before another node has it
  world.agree(['a', 'b', 'c']);
  assert.deepEqual(world.live('a'), []);
  world.execute({ type: 'up', nodeId: 'a', incarnation: 1 });
  world.agree(['a', 'b', 'c']);
  world.down('b');
  assert.equal(world.register.head.leader, 'a');
  world.agree(ALL); // x sends it again
  world.client.publish(true);
  world.pump(ALL);
  world.end();
});

story('F7c: a publish that comes again is confirmed when the first one is committed', 'dedupWait', (broken) => {
  const world = new ScriptedWorld(broken);
  world.client.publish(true);
  world.arrive('x', 'a');
  world.cut('a', 'x');
  world.connect('a', 'x');
  world.client.connect();
  world.arrive('x', 'a');
  world.check();
  assert.equal(world.truth.confirmed.size, 0);
  world.end();
});

story('F9: the settle of a persistent message survives when the power fails everywhere', 'settlePersist', (broken) => {
  const world = new ScriptedWorld(broken);
  world.client.publish(true);
  world.pump(ALL);
  world.client.settle('1:0');
  world.pump(ALL);
  for (const node of world.nodes.values()) world.crash(node, true);
  world.end();
  assert.deepEqual(world.live('a'), []);
});

story('F10a: a transient message that a restart has lost is fetched before anything else counts', 'holes', (broken) => {
  const world = new ScriptedWorld(broken);
  for (const isPersistent of [false, true]) world.client.publish(isPersistent);
  world.pump(ALL);
  world.kill('a');
  world.restart('a');
  for (const other of ['b', 'c', 'x']) world.connect('a', other);
  world.agree(ALL);
  const { inSync, marked } = world.register.head;
  assert.deepEqual([inSync.length, marked], [3, []]);
  assert.deepEqual(world.live('a'), [0, 1]);
});

story('F10b: what a leader has lost ends for everybody', 'dropTr', (broken) => {
  const world = new ScriptedWorld(broken);
  world.client.publish(false);
  world.pump(ALL);
  for (const nodeId of ['b', 'c']) world.separate(nodeId);
  world.agree(['a']);
  world.crash(world.node('a'), false);
  world.restart('a');
  assert.equal(world.register.head.leader, 'a');
  world.end();
});

story('F10c: and lives as long as that is not committed: another one may have it', 'liveLost', (broken) => {
  const world = new ScriptedWorld(broken, SHORT);
  world.separate('c');
  world.agree(['a', 'b', 'x']);
  world.client.publish(false);
  world.pump(['a', 'b', 'x']);
  world.crash(world.node('a'), false);
  world.down('b'); // by mistake
  world.restart('a');
  world.pump(['a']);
  world.promote(); // b had enough time to return
  assert.deepEqual([world.register.head.leader, world.register.head.inSync], ['a', ['a', 'b']]);
  world.connect('a', 'c');
  world.pump(['a', 'c']);
  world.applyFirst('alter'); // c has everything that a has
  world.execute({ type: 'up', nodeId: 'b', incarnation: 1 });
  for (const nodeId of ['c', 'a']) world.kill(nodeId);
  world.pump(['b']);
  world.promote();
  assert.equal(world.register.head.leader, 'b');
  world.end();
});

story(
  'F11: who has applied what its leader does not have is world what lives, and does not cut',
  'cutDiff',
  (broken) => {
    const world = new ScriptedWorld(broken, { isAlways: true });
    world.client.publish(true);
    world.pump(ALL);
    world.separate('a');
    world.agree(['a', 'x']);
    world.client.settle('1:0');
    world.pump(['a', 'x']);
    assert.deepEqual([world.live('a'), world.live('b')], [[], [0]]);
    world.down('a');
    world.agree(['b', 'c']);
    assert.ok(world.promote());
    world.end();
    assert.deepEqual(world.live('a'), world.live('b'));
  },
);

story(
  'F12a: a settle without an answer is said again, and its message does not come back',
  'settleResend',
  (broken) => {
    const world = new ScriptedWorld(broken);
    world.client.publish(true);
    world.pump(ALL);
    world.client.settle('1:0');
    world.arrive('x', 'a');
    world.kill('a');
    world.agree(['b', 'c', 'x']);
    assert.deepEqual([world.client.held.size, world.live('b')], [0, []]);
  },
);

story('F12b: what a former leader still delivers reaches no client', 'dlvEpoch', (broken) => {
  const world = new ScriptedWorld(broken);
  world.client.publish(true);
  world.pump(['a', 'b', 'c']);
  world.arrive('x', 'a');
  world.pump(['a', 'b', 'c']); // the delivery is being sent
  world.down('a');
  world.agree(['b', 'c', 'x']);
  assert.equal(world.client.held.size, 1);
  world.arrive('a', 'x');
  world.end();
});

test('rule 32: answers of a replica in a former session do not count', () => {
  const world = new ScriptedWorld(null);
  const { leader } = world.node('a');
  world.client.publish(true);
  world.arrive('x', 'a');
  world.store('a');
  const answer = { kind: ReplicationKind.stored, queueId: 1, epoch: 1, position: 0 } as const;
  for (const [session, watermark] of [
    [0, -1],
    [1, 0],
  ] as const) {
    for (const nodeId of ['b', 'c']) leader!.onStoredAnswer(nodeId, { ...answer, session });
    assert.equal(leader!.watermark, watermark);
  }
});

test('rule 4: a leader without followers deletes settled messages with the commit, and admits no follower meanwhile', () => {
  const world = new ScriptedWorld(null);
  for (const nodeId of ['b', 'c']) world.execute({ type: 'drop', nodeId });
  world.agree(ALL);
  for (let i = 0; i < 2; i++) world.client.publish(true);
  world.pump(ALL);
  world.client.settle('1:0');
  world.arrive('x', 'a');
  const { log } = world.node('a');
  log!.write();
  log!.startCommit();
  assert.deepEqual([world.live('a'), world.truth.settled.size], [[1], 0]);
  world.execute({ type: 'add', nodeId: 'b' });
  const [a, b] = [world.node('a'), world.node('b')];
  for (const node of [a, b]) while (node.applyNext());
  assert.ok(b.tryJoin());
  world.arrive('b', 'a');
  assert.equal(world.deliver('a', 'b'), false, 'what b would be world is not committed');
  log!.endCommit();
  assert.equal(world.deliver('a', 'b'), true);
  world.end();
});

test('rule 25: a diff sync keeps the operations above its sync point that both logs have', () => {
  const world = new ScriptedWorld(null, SHORT);
  withReturning(world, 1);
  beginSync(world);
  world.client.publish(true);
  world.arrive('x', 'a');
  world.node('a').flush();
  world.arrive('a', 'c'); // not to b, so it is not committed
  world.cut('a', 'c');
  world.connect('a', 'c');
  beginSync(world);
  assert.deepEqual(world.live('c'), [1]);
  world.end();
});

for (const isRestarted of [false, true]) {
  const after = isRestarted ? ', also after a restart' : '';
  test(`rule 40: a replica that is promoted during a diff sync forgets the publishers of missing messages${after}`, () => {
    const world = new ScriptedWorld(null, { ...SHORT, isAlways: true });
    world.separate('c');
    world.agree(['a', 'b', 'x']);
    world.client.publish(true);
    world.arrive('x', 'a');
    world.pump(['a', 'b']); // the confirm is being sent
    world.connect('a', 'c');
    beginSync(world);
    world.client.publish(true);
    world.arrive('x', 'a');
    world.node('a').flush();
    world.arrive('a', 'c');
    for (const nodeId of ['a', 'b']) world.kill(nodeId);
    world.agree(['c']);
    assert.deepEqual(world.live('c'), [1], 'the second one');
    assert.ok(world.promote());
    if (isRestarted) {
      while (world.node('c').applyNext());
      world.store('c'); // but does not know that it is committed
      world.crash(world.node('c'), false);
      world.restart('c');
      world.connect('c', 'x');
    }
    world.agree(['c', 'x']);
    assert.ok(world.client.isDone);
    const ids = world.live('c').map((at) => world.node('c').log!.now.messages.get(at)!.entry.readUInt32BE(0));
    assert.deepEqual(ids, [2, 1, 2], 'nobody knows what was taken');
  });
}

test('rule 40: this is also true if it is promoted again before it has received the missing messages', () => {
  const world = new ScriptedWorld(null, { ...SHORT, isAlways: true });
  world.separate('c');
  world.agree(['a', 'b', 'x']);
  world.client.publish(true);
  world.arrive('x', 'a');
  world.pump(['a', 'b']); // the confirm is being sent
  world.connect('a', 'c');
  beginSync(world);
  world.client.publish(true);
  world.arrive('x', 'a');
  world.node('a').flush();
  world.arrive('a', 'c');
  for (const nodeId of ['a', 'b']) world.kill(nodeId);
  world.agree(['c']);
  assert.ok(world.promote());
  while (world.node('c').applyNext());
  world.store('c'); // but does not know that it is committed
  world.kill('c');
  world.restart('b');
  world.agree(['b']);
  assert.ok(world.promote());
  world.agree(['b']);
  world.restart('c');
  world.connect('b', 'c');
  for (const nodeId of ['b', 'c']) while (world.node(nodeId).applyNext());
  assert.ok(world.node('c').tryJoin());
  world.arrive('c', 'b');
  world.arrive('b', 'c');
  assert.deepEqual([world.live('b'), world.live('c')], [[0], []]);
  world.kill('b');
  world.agree(['c']);
  assert.ok(world.promote());
  world.connect('c', 'x');
  world.agree(['c', 'x']);
  assert.ok(world.client.isDone);
  assert.equal(world.live('c').length, 2);
});
