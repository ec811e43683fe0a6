/** Replication frames of several queues on one link: their order, their shares, and the limits. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PEER_QUEUE_HIGH_BYTES } from '../../../cluster/peer-network.ts';
import { ReplicaLinks } from '../../../cluster/replicas/sending/replica-links.ts';
import { decodeFrame, encodeBatch } from '../../../proto/peer/replication-frames.ts';
import { HeldFrames } from '../../support/held-frames.ts';

const MIB = 1024 * 1024;
const LARGE = Buffer.alloc(MIB / 4);
const SMALL = Buffer.alloc(100);

function setUp() {
  const network = new HeldFrames();
  const links = new ReplicaLinks(network);
  let number = 0;
  /** The session of a frame is its number. */
  const send = (queueId: number, bytes: Buffer, count = 1): void => {
    for (let i = 0; i < count; i++) {
      links.send('b', encodeBatch({ queueId, epoch: 1, feedId: ++number }, 0, 1, 1, 1, bytes));
    }
  };
  const take = () => {
    const frame = network.take();
    return frame === null ? null : decodeFrame(Buffer.from(frame));
  };
  const takeAll = () => {
    const frames = [];
    for (let frame = take(); frame !== null; frame = take()) frames.push(frame);
    return frames;
  };
  return { network, links, send, take, takeAll };
}

for (const [what, bytes] of [
  ['small', SMALL],
  ['large', LARGE],
] as const) {
  test(`a ${what} batch waits for less than 1 MiB of another queue, whose frames stay in order`, () => {
    const { send, takeAll } = setUp();
    send(2 ** 32 + 1, LARGE, 16);
    send(2 ** 32 + 1, SMALL);
    send(1, bytes);
    const frames = takeAll();
    assert.ok(frames.findIndex(({ queueId }) => queueId === 1) < MIB / LARGE.length);
    assert.deepEqual(
      frames.filter(({ queueId }) => queueId !== 1).map(({ feedId }) => feedId),
      Array.from({ length: 17 }, (_, i) => i + 1),
    );
    assert.equal(frames.length, 18);
  });
}

test('only the queue with a backlog is paused, and it is woken once', (t) => {
  const { links, send, takeAll } = setUp();
  const wake = t.mock.fn();
  const sender = { replica: { queueId: 1 }, wake };
  let count = 0;
  for (; links.canSend('b', sender); count++) send(1, LARGE);
  assert.ok(count * LARGE.length <= PEER_QUEUE_HIGH_BYTES + MIB);
  assert.equal(links.canSend('b', { replica: { queueId: 2 }, wake }), true);
  assert.equal(takeAll().length, count);
  assert.equal(wake.mock.callCount(), 1);
});

test('large batches get a fifth of a link or more while small ones keep it full', () => {
  const { network, links, send, take } = setUp();
  const sender = { replica: { queueId: 2 }, wake() {} };
  const medium = Buffer.alloc(64 * 1024);
  send(1, LARGE, 32);
  for (let left = 32; left > 0;) {
    while (links.canSend('b', sender)) send(2, medium);
    if (take()!.queueId === 1) left--;
    assert.ok(network.takenBytes < 5 * 32 * LARGE.length);
  }
});

test('rule repeat-in-order: frames that waited for a link are not sent on the next one', () => {
  const { network, links, send, takeAll } = setUp();
  send(1, LARGE, 16);
  network.lose();
  links.onLinkDown('b');
  network.link = 2;
  links.onLinkUp('b');
  send(1, LARGE);
  assert.deepEqual(
    takeAll().map(({ feedId }) => feedId),
    [17],
  );
});
