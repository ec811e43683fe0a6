/** Tests which operations are delayed before they go to disks and followers, and which are not (decision 0025). */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DELAYED_MAX, Gathering } from '../../../cluster/replicas/gathering.ts';

/** Starts with position 9, which was already sent. */
function begun(): { readonly gathering: Gathering; timers: number } {
  const made = { gathering: new Gathering(() => void made.timers++), timers: 0 };
  assert.equal(made.gathering.delays(9), false, 'the beginning is waited for');
  made.gathering.onSent(9);
  return made;
}

test('operations without a waiting client are held back once, together with later ones', () => {
  const made = begun();
  const { gathering } = made;
  assert.deepEqual([gathering.delays(10), gathering.delays(12), made.timers], [true, true, 1]);
  assert.equal(gathering.onDelayEnded(12), true);
  assert.equal(gathering.delays(13), false);
  gathering.onSent(13);
  assert.deepEqual([gathering.delays(14), made.timers], [true, 2]);
});

test('operations with a waiting client are sent immediately, until everything is sent', () => {
  const { gathering } = begun();
  assert.equal(gathering.delays(10), true);
  gathering.hurry();
  assert.equal(gathering.delays(10), false);
  assert.equal(gathering.delays(11), false, 'followers were busy: what came since does not hold the first one back');
  gathering.onSent(11);
  assert.equal(gathering.delays(12), true);
});

test('a large amount of data is sent at once, and the end of the delay then has nothing to send', () => {
  const { gathering } = begun();
  assert.equal(gathering.delays(10), true);
  assert.equal(gathering.delays(9 + DELAYED_MAX), false);
  gathering.onSent(9 + DELAYED_MAX);
  assert.equal(gathering.onDelayEnded(9 + DELAYED_MAX), false);
});

test('nothing is held back if there is nothing new, because a watermark may have to be sent', () => {
  const made = begun();
  assert.deepEqual([made.gathering.delays(9), made.timers], [false, 0]);
});

test('a message for which consumers wait is sent at once, but the settles after it are held back', () => {
  const { gathering } = begun();
  assert.equal(gathering.delays(11, 10), false);
  gathering.onSent(11);
  assert.equal(gathering.delays(12, 10), true);
});
