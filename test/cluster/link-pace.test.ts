/** The size of the rounds in which large frames enter a link. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  LARGE_BYTES,
  LARGE_FRAMES_KEPT,
  LargeTraffic,
  LinkPace,
  LONE_FRAMES,
  LONE_ROUNDS,
} from '../../cluster/link-pace.ts';
import type { PeerNetwork } from '../../cluster/peer-network.ts';

/** @param wireBytes what each large frame adds to the queue of the link */
function paced(wireBytes: number) {
  const largeTraffic = new LargeTraffic();
  let [queuedBytes, frameCount] = [0, 0];
  let next = (): void => pace.run();
  const network: Partial<PeerNetwork> = {
    largeTraffic,
    queuedBytes: () => queuedBytes,
    whenSent(_nodeId, call) {
      next = call;
    },
  };
  const sendNext = (): number => {
    largeTraffic.note(frameCount % 2, LARGE_BYTES);
    largeTraffic.note(0, 100);
    queuedBytes += wireBytes;
    frameCount++;
    return LARGE_BYTES;
  };
  const pace = new LinkPace(network as PeerNetwork, 'b', { sendNext, onRound() {} });
  /** Empties the link, and returns the number of frames in the next round. */
  const round = (): number => {
    [queuedBytes, frameCount] = [0, 0];
    next();
    return frameCount;
  };
  return { largeTraffic, round };
}

test('a round has one frame, and more only while all queues on the links have large frames', () => {
  const { largeTraffic, round } = paced(LARGE_BYTES);
  assert.deepEqual(new Set(Array.from({ length: 1 + LONE_ROUNDS }, round)), new Set([1]));
  assert.deepEqual([round(), round()], [LONE_FRAMES, LONE_FRAMES]);
  largeTraffic.note(2, LARGE_BYTES);
  largeTraffic.note(2, 100);
  assert.equal(round(), LONE_FRAMES);
  largeTraffic.note(3, 100);
  assert.deepEqual([round(), round()], [1, 1]);
});

test('a queue whose last large frame was long ago makes the rounds small again', () => {
  const { largeTraffic, round } = paced(LARGE_BYTES);
  largeTraffic.note(2, LARGE_BYTES);
  for (let i = 0; i < LONE_ROUNDS + 2 * LARGE_FRAMES_KEPT; i++) round();
  assert.equal(round(), LONE_FRAMES);
  largeTraffic.note(2, 100);
  assert.equal(round(), 1);
});

test('a round has eight frames with ids, but only one that waits outside a full link', () => {
  assert.deepEqual([paced(100).round(), paced(0).round()], [8, 1]);
});
