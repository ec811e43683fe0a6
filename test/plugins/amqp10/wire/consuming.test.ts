/** Credit, windows and dispositions of receivers. `Peer.next` fails if a transfer arrives that was not expected. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { SETTLES_PER_TURN_MAX } from '../../../../node/network/consuming/delivery-tags.ts';
import { pairsOf, typed } from '../../../../proto/amqp10/values.ts';
import { eventually } from '../../../support/wait-for.ts';
import { list, Peer, startWireNode } from './peer.ts';

const { port, channel, queueOf, readyIn } = await startWireNode({ after });
const receiver = async (...link: Parameters<Peer['receiver']>) => (await Peer.begin(port)).receiver(...link);

async function detach(peer: Peer): Promise<void> {
  peer.send(list('detach', 1, true));
  assert.equal((await peer.read('detach')).error, null);
}

test('a receiver gets exactly its credit, and a drain uses up the rest', async () => {
  const peer = await receiver(await queueOf([...'abcde']));
  peer.credit(0, 0, { echo: true });
  assert.deepEqual(await peer.linkState(), [0, 0, 5, false]);
  peer.credit(0, 2);
  assert.equal(await peer.letters(2), 'ab');
  peer.credit(0, 2, { echo: true }); // as if the two were still in flight
  assert.deepEqual(await peer.linkState(), [2, 0, 3, false]);
  peer.credit(2, 10, { drain: true });
  assert.equal(await peer.letters(3), 'cde');
  assert.deepEqual(await peer.linkState(), [12, 0, 0, true]);
});

test('credit stays exact when the delivery count wraps around', async () => {
  const queue = await queueOf();
  const peer = await receiver(queue);
  peer.credit(0, 0xffff_ffff, { drain: true });
  assert.deepEqual(await peer.linkState(), [0xffff_ffff, 0, 0, true]);
  for (const letter of 'abcd') channel.sendToQueue(queue, Buffer.from(letter));
  await channel.waitForConfirms();
  peer.credit(0xffff_ffff, 3);
  assert.equal(await peer.letters(3), 'abc');
  peer.credit(0xffff_ffff, 3, { echo: true });
  assert.deepEqual(await peer.linkState(), [2, 0, 1, false]);
});

test('a message is split to the frame size, waits for the window, and precedes the answer to a drain', async () => {
  const body = Array.from({ length: 500 }, (_, index) => index).join();
  const peer = await (await Peer.begin(port, { maxFrameSize: 512 })).receiver(await queueOf([body]));
  peer.window = 1;
  let received = '';
  for (let hasMore = true; hasMore;) {
    peer.credit(0, 1, { drain: true });
    const { fields, payload } = await peer.next('transfer');
    assert.ok(payload.length < 512);
    received += payload;
    hasMore = fields[5] === true;
    if (!hasMore) break;
    peer.send(list('flow', 0, 0, 0, 0, null, null, null, null, false, true));
    assert.deepEqual(await peer.linkState(), []);
  }
  assert.ok(received.endsWith(body));
  assert.deepEqual(await peer.linkState(), [1, 0, 0, true]);
});

test('links share a narrow window', async () => {
  const peer = await receiver(await queueOf([...'aaaa']));
  await peer.receiver(await queueOf([...'bbbb']), { name: 'other', handle: 2 });
  peer.window = 0;
  peer.credit(0, 4, { handle: 2, echo: true });
  await peer.linkState();
  peer.window = 1;
  let letters = '';
  for (let i = 0; i < 4; i++) {
    peer.credit(0, 4);
    letters += await peer.letters(1);
  }
  assert.equal([...letters].sort().join(''), 'aabb');
});

test('each outcome removes, requeues or dead-letters, and an unsettled one is answered', async () => {
  for (const [state, expected] of [
    [list('accepted'), [0, 0]],
    [list('released'), [1, 0]],
    [list('rejected'), [0, 1]],
    [list('modified', true), [1, 0]],
    [list('modified', false, true), [0, 1]],
  ] as const) {
    const dead = await queueOf();
    const queue = await queueOf(['a'], { 'x-dead-letter-exchange': '', 'x-dead-letter-routing-key': dead });
    const peer = await receiver(queue);
    peer.credit(0, 1);
    await peer.letters(1);
    peer.send(list('disposition', true, 0, null, false, state));
    assert.deepEqual((await peer.next('disposition')).fields.slice(0, 4), [false, 0, 0, true]);
    await eventually(expected, () => Promise.all([queue, dead].map(readyIn)));
    await detach(peer);
    assert.equal(await readyIn(queue), expected[0]);
  }
});

test('a range of two billion ids settles the deliveries in it, and a detach requeues the others', async () => {
  const queue = await queueOf(Array(4000).fill('a'));
  const peer = await receiver(queue);
  peer.credit(0, 4000);
  await peer.letters(4000);
  peer.send(list('disposition', true, 7, 2e9, true, list('accepted')));
  await detach(peer);
  assert.equal(await readyIn(queue), 7);
});

test('a large range is settled completely if the connection breaks directly after it', async () => {
  const count = 10 * SETTLES_PER_TURN_MAX;
  const queue = await queueOf(Array(count + 1).fill('a'));
  const peer = await receiver(queue);
  peer.credit(0, count);
  await peer.letters(count);
  peer.credit(count, 1); // the broker notices the reset when it sends this message
  peer.send(list('disposition', true, 0, count - 1, true, list('accepted')));
  peer.socket.write('', () => peer.socket.resetAndDestroy());
  await eventually(1, () => readyIn(queue));
});

test('a settled link removes what it sends, but not a message above its max-message-size', async () => {
  const queue = await queueOf(['a', 'b'.repeat(600), 'c']);
  const peer = await receiver(queue, { sndSettleMode: 1, maxMessageSize: 500n });
  peer.credit(0, 10);
  assert.equal((await peer.next('transfer')).fields[4], true);
  assert.match(await peer.error('detach'), /^amqp:link:message-size-exceeded: .* 500$/);
  assert.equal(await readyIn(queue), 2);
});

test('unsettled messages return when the session, the connection or the socket ends', async () => {
  const queue = await queueOf(['a']);
  for (const frame of [list('end'), list('close'), null]) {
    const peer = await receiver(queue);
    peer.credit(0, 5);
    await peer.letters(1);
    if (frame === null) peer.socket.destroy();
    else peer.send(frame);
    await eventually(1, () => readyIn(queue));
  }
});

test('a receiver learns that its queue was deleted, or that it settles too late', async () => {
  const queue = await queueOf();
  const peer = await receiver(queue);
  await channel.deleteQueue(queue);
  assert.match(await peer.error('detach'), /^amqp:resource-deleted/);
  const slow = await receiver(await queueOf(['a'], { 'x-consumer-timeout': 10 }));
  slow.credit(0, 1);
  await slow.letters(1);
  assert.match(await slow.error('detach'), /^amqp:precondition-failed: .* 10 ms/);
});

test('large annotations reach every message of a modified range', async () => {
  await channel.assertQueue('annotated', { arguments: { 'x-queue-type': 'quorum' } });
  for (const letter of 'abc') channel.sendToQueue('annotated', Buffer.from(letter));
  const peer = await receiver('annotated');
  peer.credit(0, 3);
  await peer.letters(3);
  const note = 'n'.repeat(2000);
  const annotations = typed('map', pairsOf('symbol', { 'x-note': typed('string', note) }));
  peer.send(list('disposition', true, 0, 2, true, list('modified', true, false, annotations)));
  peer.credit(3, 3);
  for (let i = 0; i < 3; i++) assert.ok((await peer.next('transfer')).payload.includes(note));
});
