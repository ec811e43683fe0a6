/** The limit on pending handshakes: slow clients are evicted to make room for new ones. */
import assert from 'node:assert/strict';
import { mock, test } from 'node:test';
import { GIVEN_UP_PER_TURN, Handshakes } from '../../node/network/accept/handshakes.ts';

class Dawdler {
  isGone = false;

  giveUp(): void {
    this.isGone = true;
  }
}

test('at the limit, a new handshake evicts the oldest, and the overload is reported once', () => {
  const crowds: number[] = [];
  const handshakes = new Handshakes(4, (max) => void crowds.push(max));
  const all = Array.from({ length: 10 }, () => new Dawdler());
  for (const dawdler of all) handshakes.begin(dawdler);
  assert.deepEqual(
    all.map(({ isGone }) => isGone),
    [true, true, true, true, true, true, false, false, false, false],
  );
  assert.equal(handshakes.count, 4);
  assert.deepEqual(crowds, [4]);
});

test('finished handshakes do not count, and a later overload is reported again', () => {
  const crowds: number[] = [];
  const handshakes = new Handshakes(2, (max) => void crowds.push(max));
  const [first, second, third] = [new Dawdler(), new Dawdler(), new Dawdler()];
  for (const dawdler of [first, second, third]) handshakes.begin(dawdler);
  handshakes.end(second);
  handshakes.end(third);
  assert.equal(handshakes.count, 0);
  for (const dawdler of [new Dawdler(), new Dawdler(), new Dawdler()]) handshakes.begin(dawdler);
  assert.deepEqual(crowds, [2, 2]);
  assert.deepEqual([first.isGone, second.isGone, third.isGone], [true, false, false]);
});

test('waiting sockets have their own limit, at which the oldest is closed and counted', () => {
  const crowds: number[] = [];
  const handshakes = new Handshakes(1, (max) => void crowds.push(max), 3);
  const [begun, ...waiting] = Array.from({ length: 6 }, () => ({ giveUp: mock.fn() }));
  handshakes.begin(begun!);
  for (const socket of waiting) handshakes.queue(socket);
  const closed = () => [begun!, ...waiting].map(({ giveUp }) => giveUp.mock.callCount());
  assert.deepEqual(closed(), [0, 1, 1, 0, 0, 0]);
  assert.deepEqual([handshakes.queuedCount, handshakes.overflowCount, crowds], [3, 2, [3]]);
  // A node without room for a new connection takes it from the larger group.
  for (let count = 0; count < 3; count++) handshakes.giveUpOldest();
  assert.deepEqual(closed(), [1, 1, 1, 1, 1, 0]);
  void handshakes.giveUpAll();
  assert.deepEqual(closed(), [1, 1, 1, 1, 1, 1]);
});

test('a stop closes a crowd of waiting sockets in several turns', async () => {
  const handshakes = new Handshakes(1, () => {});
  for (let i = 0; i < 3 * GIVEN_UP_PER_TURN; i++) handshakes.queue(new Dawdler());
  const closing = handshakes.giveUpAll();
  assert.equal(handshakes.queuedCount, 2 * GIVEN_UP_PER_TURN);
  await closing;
  assert.equal(handshakes.queuedCount, 0);
});
