/** The size of the rounds in which large frames enter a link. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LARGE_BYTES, LinkPace, LONE_ROUNDS, LoneQueue } from '../../cluster/link-pace.ts';
import type { PeerNetwork } from '../../cluster/peer-network.ts';

/** @param wireBytes what each large frame adds to the queue of the link */
function paced(wireBytes: number) {
  const loneQueue = new LoneQueue();
  let [queuedBytes, frameCount] = [0, 0];
  let next = (): void => pace.run();
  const network: Partial<PeerNetwork> = {
    loneQueue,
    queuedBytes: () => queuedBytes,
    whenSent(_nodeId, call) {
      next = call;
    },
  };
  const sendNext = (): number => {
    loneQueue.note(1);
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
  return { loneQueue, round };
}

test('a round has one frame, and three only while no other queue uses the links', () => {
  const { loneQueue, round } = paced(LARGE_BYTES);
  assert.deepEqual(new Set(Array.from({ length: 1 + LONE_ROUNDS }, round)), new Set([1]));
  assert.deepEqual([round(), round()], [3, 3]);
  loneQueue.note(2);
  assert.deepEqual([round(), round()], [1, 1]);
});

test('a round has eight frames with ids, but only one that waits outside a full link', () => {
  assert.deepEqual([paced(100).round(), paced(0).round()], [8, 1]);
});
