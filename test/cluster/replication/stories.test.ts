/**
 * The shortest traces in which the protocol loses messages if a rule is missing (F1 to F14), step by step. The tests in
 * this file are about the in-sync set and the leader. Those in log-stories are about logs and clients. Faults that
 * random walks find are in planted.test.ts.
 *
 * Nodes a, b and c have replicas of the queue, and a is the first leader. x is a node with clients.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ALL, ScriptedWorld, story } from './model/scripted-world.ts';

story(
  'F1: reaching the watermark of a new leader is not enough for a replica to enter the in-sync set',
  'expandStart',
  (broken) => {
    const world = new ScriptedWorld(broken);
    world.separate('c');
    world.agree(['a', 'b']);
    assert.deepEqual(world.register.head.inSync, ['a', 'b']);
    world.client.publish(true);
    world.deliver('x', 'a');
    world.node('a').flush();
    world.arrive('a', 'b');
    for (const nodeId of ['a', 'b']) world.store(nodeId);
    world.arrive('b', 'a');
    assert.equal(world.truth.confirmed.size, 1, 'b has answered, and does not know the watermark');
    assert.equal(world.node('b').replica!.watermark, -1);
    world.kill('a');
    world.connect('b', 'c');
    const [b, c] = [world.node('b'), world.node('c')];
    for (const node of [b, c]) while (node.applyNext());
    assert.ok(c.tryJoin());
    const isAnswered = world.deliver('c', 'b') && world.deliver('b', 'c') && world.deliver('c', 'b');
    assert.ok(isAnswered, 'join, cut, stored: no messages');
    world.applyFirst('alter'); // without the rule, c now enters the set with an empty log
    world.agree(['b', 'c']);
    assert.ok(world.register.head.inSync.includes('c'), 'it joins the set when it has everything');
  },
);

story('F2: an ack of a lost message does not settle the message that reuses its position', 'msgId', (broken) => {
  const world = new ScriptedWorld(broken);
  for (const nodeId of ['b', 'c']) world.separate(nodeId);
  world.agree(['a', 'x']);
  world.client.publish(false);
  world.pump(['a', 'x']);
  const [lost] = world.client.held.keys();
  world.crash(world.node('a'), true);
  world.restart('a');
  world.connect('a', 'x');
  world.agree(['a', 'x']);
  world.client.publish(true);
  world.pump(['a', 'x']);
  assert.deepEqual([lost, world.live('a')], ['1:0', [0]]);
  world.client.settle(lost!);
  world.pump(['a', 'x']);
  assert.deepEqual(world.live('a'), [0]);
  world.end();
});

story(
  'F3: a replica that has restarted since its last answer does not enter the in-sync set as complete',
  'expandInc',
  (broken) => {
    const world = new ScriptedWorld(broken);
    world.separate('c');
    world.agree(['a', 'b', 'x']);
    world.client.publish(false);
    world.pump(['a', 'b', 'x']);
    assert.ok(world.client.isDone);
    world.connect('a', 'c');
    world.pump(['a', 'b', 'c']); // c has everything, and the proposal to admit it was sent
    world.crash(world.node('c'), false);
    world.restart('c');
    world.applyFirst('alter');
    const { inSync, marked } = world.register.head;
    assert.ok(!inSync.includes('c') || marked.includes('c'), 'in sync, without the transient message');
    world.end();
  },
);

story(
  'F4: a replica that was removed and added again does not enter the in-sync set because of its old data',
  'asg',
  (broken) => {
    const world = new ScriptedWorld(broken);
    world.client.publish(true);
    world.pump(ALL);
    world.execute({ type: 'drop', nodeId: 'c' });
    world.execute({ type: 'add', nodeId: 'c' });
    const [a, c] = [world.node('a'), world.node('c')];
    while (a.applyNext()); // a has applied both changes, but c has not
    for (let i = 0; i < 3; i++) {
      c.tryJoin();
      world.arrive('c', 'a');
      world.arrive('a', 'c');
    }
    world.applyFirst('alter');
    c.applyNext(); // c applies its removal and deletes its data
    world.check();
    world.end();
    assert.deepEqual(world.register.head.inSync, ['a', 'b', 'c']);
  },
);

story('F5: a restarted node does not lead a queue until it has registered', 'waitReg', (broken) => {
  const world = new ScriptedWorld(broken);
  world.client.publish(true);
  world.deliver('x', 'a');
  world.crash(world.node('a'), true);
  world.node('a').restart();
  assert.equal(world.node('a').leader, null);
  assert.equal(world.register.head.leader, 'a', 'nobody has noticed');
  world.applyFirst('register');
  world.end();
});

story('F8: a power failure of all nodes removes no replica from the in-sync set', 'regMark', (broken) => {
  const world = new ScriptedWorld(broken);
  world.client.publish(true);
  world.pump(ALL);
  for (const node of world.nodes.values()) world.crash(node, true);
  for (const nodeId of ['c', 'b']) world.restart(nodeId); // no node has noticed that the others are gone
  world.down('a'); // its disk is lost
  world.pump(['b', 'c']);
  world.promote();
  assert.ok(['b', 'c'].includes(world.register.head.leader), 'two disks hold everything');
});

story(
  'F8: the in-sync set does not shrink below its floor, so the queue survives the loss of one more disk',
  'floor',
  (broken) => {
    const world = new ScriptedWorld(broken, { minInSync: 2 });
    world.client.publish(true);
    world.pump(ALL);
    for (const nodeId of ['c', 'b']) {
      world.separate(nodeId);
      world.agree(['a']);
    }
    world.kill('a');
    assert.equal(world.register.head.leader, 'b', 'it has every confirmed message');
  },
);

story(
  'F13: a leader that is the only in-sync replica confirms nothing once another replica may lead',
  'lease',
  (broken) => {
    const world = new ScriptedWorld(broken, { isAlways: true });
    world.separate('a');
    world.agree(['a', 'x']);
    assert.deepEqual(world.register.head.inSync, ['a']);
    world.down('a'); // a does not learn that it was declared dead
    world.agree(['b', 'c']);
    assert.ok(world.promote());
    world.client.publish(true);
    world.arrive('x', 'a');
    world.store('a');
    world.node('a').flush();
    world.check();
    assert.equal(world.truth.confirmed.size, 0);
    world.end();
  },
);

story(
  'F13: a replica is promoted only after it has applied the vacancy, and so ignores the former leader',
  'vacate',
  (broken) => {
    const world = new ScriptedWorld(broken, { isAlways: true });
    world.separate('b');
    world.separate('c');
    world.agree(['a', 'x']);
    world.down('a');
    assert.equal(world.promote(), false, 'nobody has applied yet that nobody leads');
    world.end();
  },
);

story('F14: followers of an idle leader know the last watermark', 'idleHw', (broken) => {
  const world = new ScriptedWorld(broken);
  world.client.publish(true);
  world.pump(ALL);
  for (const key of [...world.client.held.keys()]) world.client.settle(key);
  world.pump(ALL);
  world.node('a').advance(); // sends the watermark, which the followers need to apply the settles
  world.pump(ALL);
  assert.deepEqual([world.live('a'), world.live('b'), world.live('c')], [[], [], []]);
});

test('F14: a JOIN that reaches a leader with older metadata waits there and is answered', () => {
  const world = new ScriptedWorld(null);
  world.down('a');
  world.node('c').applyNext();
  assert.ok(world.node('c').tryJoin());
  world.arrive('c', 'b'); // b does not know yet that it leads
  assert.equal(world.node('b').leader, null);
  world.node('b').applyNext();
  world.arrive('b', 'c');
  assert.ok(world.node('c').follower!.isFollowing);
});

for (const lost of ['a', 'c']) {
  story(`while b catches up, the loss of the disk of ${lost} stops confirms until b is complete`, 'short', (broken) => {
    const world = new ScriptedWorld(broken, { minInSync: 2, tailBytesMax: 0 });
    const survivor = lost === 'a' ? 'c' : 'a';
    world.separate('b');
    world.agree(['a', 'c', 'x']);
    world.client.publish(true);
    world.pump(['a', 'c', 'x']);
    world.wipe(world.node(lost));
    world.client.publish(true);
    world.agree([survivor, 'x']);
    assert.deepEqual([world.register.head.inSync, world.truth.confirmed.size], [[survivor], 1]);
    world.connect(survivor, 'b');
    world.agree([survivor, 'b', 'x']);
    assert.equal(world.truth.confirmed.size, 2);
    world.end();
  });
}
