/** Streams over AMQP 1.0 on a node: declaration, offsets, filters, credit and outcomes. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import rhea from 'rhea';
import { composite, fieldsOf } from '../../../../proto/amqp10/composites.ts';
import { described, pairsOf, typed, type Value } from '../../../../proto/amqp10/values.ts';
import { payloadClient } from '../messages/client.ts';
import { bareOf, MESSAGES, symbolMap, text } from '../messages/payloads.ts';
import { NodeClient, take } from '../nodes/client.ts';
import { list, Peer, startWireNode } from '../wire/peer.ts';

type Filters = Readonly<Record<string, Value>>;

const { port, api, channel, queueOf } = await startWireNode({ after });
const client = new NodeClient(port);
const STREAM = { 'x-queue-type': 'stream' };
const OFFSET = 'rabbitmq:stream-offset-spec';
const FIRST = { [OFFSET]: text('first') };
let streamCount = 0;

/** Publishes each letter in a chunk of its own. A vowel has itself as its filter value. */
async function publish(stream: string, letters: string): Promise<void> {
  for (const letter of letters) {
    const headers = {
      code: letter.charCodeAt(0),
      ...('aeiou'.includes(letter) && { 'x-stream-filter-value': letter }),
    };
    channel.sendToQueue(stream, Buffer.from(letter), { headers, messageId: `id-${letter}` });
    await channel.waitForConfirms();
  }
}

async function streamOf(letters: string): Promise<string> {
  const { queue } = await channel.assertQueue(`stream-${++streamCount}`, { arguments: STREAM });
  await publish(queue, letters);
  return queue;
}

/** Returns the peer, and the source in the broker's answer. */
async function attach(stream: string, filters: Filters, more = {}) {
  const peer = await Peer.begin(port);
  const source = composite('source', { address: `/queues/${stream}`, filter: pairsOf('symbol', filters) });
  peer.send(composite('attach', { name: 'r', handle: 1, isReceiver: true, source, ...more }));
  return { peer, source: (await peer.read('attach')).source };
}

/** Expects exactly these messages before the answer to a drain. */
async function expectDrained(peer: Peer, letters: string): Promise<void> {
  peer.credit(0, 100, { drain: true });
  assert.equal(await peer.letters(letters.length), letters);
  assert.deepEqual(await peer.linkState(), [100, 0, 0, true]);
}

test('the management node declares, describes and deletes a stream, and refuses to purge it', async () => {
  const args = { ...STREAM, 'x-max-age': '1h' };
  const [status, queue] = await client.request('PUT /queues/managed', { arguments: args });
  assert.deepEqual([status, queue.type, queue.arguments, queue.replicas], [201, 'stream', args, [queue.leader]]);
  await publish('managed', 'ab');
  assert.equal((await client.request('GET /queues/managed'))[1].message_count, 2);
  assert.equal((await client.request('DELETE /queues/managed/messages'))[0], 400);
  const { peer } = await attach('managed', {});
  assert.equal((await client.request('DELETE /queues/managed'))[0], 200);
  assert.match(await peer.error('detach'), /^amqp:resource-deleted/);
});

test('a receiver begins where its offset filter says', async () => {
  const stream = await streamOf('abcd');
  const cases: [Value, string][] = [
    [text('first'), 'abcd'],
    [typed('symbol', 'last'), 'd'],
    [text('next'), ''],
    [null, ''],
    [typed('ulong', 2n), 'cd'],
    [typed('int', 0), 'abcd'],
    [typed('long', -3n), 'bcd'],
    [text('1h'), 'abcd'],
    [typed('timestamp', BigInt(Date.now() - 3_600_000)), 'abcd'],
    [typed('timestamp', BigInt(Date.now() + 3_600_000)), ''],
  ];
  for (const [offset, letters] of cases)
    await expectDrained((await attach(stream, { [OFFSET]: offset })).peer, letters);
});

test('filters select exactly the matching messages, and the answer repeats them', async () => {
  const stream = await streamOf('abcde');
  const sql = (expression: string) => ({ 'sql-filter': described(0x120, text(expression)) });
  const values = typed('described', [typed('symbol', 'rabbitmq:stream-filter'), typed('list', [text('a'), text('e')])]);
  const cases: [Filters, string][] = [
    [{ values }, 'ae'],
    [{ 'rabbitmq:stream-filter': text('e'), 'rabbitmq:stream-match-unfiltered': typed('boolean', true) }, 'bcde'],
    [{ any: described(0x173, symbolMap({ 'message-id': text('&s:-c') })) }, 'c'],
    [{ any: described(0x174, symbolMap({ code: typed('long', 98n) })) }, 'b'],
    [sql("code % 2 = 1 AND p.message_id LIKE 'id-_'"), 'ace'],
    [{ ...sql('code > 97'), values }, 'e'],
    [sql('FALSE'), ''],
  ];
  for (const [filters, letters] of cases) {
    const { peer, source } = await attach(stream, { ...FIRST, ...filters });
    const { filter, distributionMode } = fieldsOf('source', source);
    assert.deepEqual([filter, distributionMode], [pairsOf('symbol', { ...FIRST, ...filters }), 'copy']);
    await expectDrained(peer, letters);
  }
});

test('an invalid or unknown filter refuses the link', async () => {
  const stream = await streamOf('');
  const sql = described(0x120, text('TRUE'));
  const cases: [Filters, RegExp][] = [
    [{ [OFFSET]: text('second') }, /^amqp:invalid-field: filter 'rabbitmq:stream-offset-spec': .*expected/],
    [{ [OFFSET]: typed('char', 1) }, /^amqp:invalid-field: filter 'rabbitmq:stream-offset-spec'/],
    [
      { 'rabbitmq:stream-filter': typed('list', [typed('int', 1)]) },
      /^amqp:invalid-field: filter 'rabbitmq:stream-filter'/,
    ],
    [{ 'rabbitmq:stream-match-unfiltered': text('yes') }, /^amqp:invalid-field: filter 'rabbitmq:stream-match/],
    [{ 'warren:stream-offset-name': text('') }, /^amqp:invalid-field: .*not empty/],
    [{ 'warren:stream-offset-name': text('a'.repeat(256)) }, /^amqp:invalid-field: .*255/],
    [{ f: described(0x120, text('a =')) }, /^amqp:invalid-field: filter 'amqp:sql-filter': the expression ends/],
    [{ f: described(0x173, text('a')) }, /^amqp:invalid-field: filter 'amqp:properties-filter': expected a map/],
    [{ a: sql, b: sql }, /^amqp:invalid-field: filter 'amqp:sql-filter' is repeated/],
    [{ 'jms-selector': described(0x468c_0000_0004, text('a')) }, /^amqp:not-implemented: filter 'jms-selector'/],
  ];
  for (const [filters, error] of cases) {
    const { peer, source } = await attach(stream, filters);
    assert.equal(source, null);
    assert.match(await peer.error('detach'), error);
  }
  assert.match(await (await attach(await queueOf(), FIRST)).peer.error('detach'), /only streams support filters/);
  await assert.rejects(client.receiver({ address: 'missing', filter: rhea.filter.selector('a') }), /only streams/);
  assert.equal((await api.request('GET', '/api/queues/%2F/missing')).status, 404);
});

test('a receiver gets exactly its credit, and no outcome delivers a message again', async () => {
  const stream = await streamOf('abcde');
  const { peer } = await attach(stream, FIRST);
  peer.credit(0, 4);
  assert.equal(await peer.letters(4), 'abcd');
  for (const [first, outcome] of (['accepted', 'released', 'rejected', 'modified'] as const).entries()) {
    peer.send(composite('disposition', { isReceiver: true, first, settled: true, state: list(outcome) }));
  }
  peer.credit(0, 4, { echo: true }); // as if the four were still in flight
  assert.deepEqual(await peer.linkState(), [4, 0, 1, false]);
  peer.credit(4, 5, { drain: true });
  assert.equal(await peer.letters(1), 'e');
  assert.deepEqual(await peer.linkState(), [9, 0, 0, true]);
  await publish(stream, 'fg');
  peer.credit(9, 1);
  assert.equal(await peer.letters(1), 'f');
  peer.credit(10, 0, { echo: true });
  assert.deepEqual(await peer.linkState(), [10, 0, 1, false]);
});

test('a receiver with a name continues after the messages that it has settled', async () => {
  const stream = await streamOf('abcd');
  const named = (name: string, more = {}) =>
    attach(stream, { ...FIRST, 'warren:stream-offset-name': text(name) }, more);
  const detach = async (peer: Peer) => {
    peer.send(list('detach', 1, true));
    await peer.next('detach');
  };
  const { peer } = await named('app');
  await expectDrained(peer, 'abcd');
  for (const first of [0, 1, 3]) {
    peer.send(composite('disposition', { isReceiver: true, first, settled: true, state: list('accepted') }));
  }
  await detach(peer);
  const settled = await named('app', { sndSettleMode: 1 });
  await expectDrained(settled.peer, 'cd');
  await detach(settled.peer);
  await expectDrained((await named('app')).peer, '');
  await expectDrained((await named('other')).peer, 'abcd');
});

test('messages of any size and shape keep their bare message, and have their offset', async (context) => {
  const stream = await streamOf('');
  await (await payloadClient(context, port)).sendSamples(`/queues/${stream}`);
  const { mock } = context.mock.method(rhea.message, 'decode');
  const receiver = await client.receiver({ address: `/queues/${stream}`, filter: { [OFFSET]: 'first' } });
  for (const [offset, bare] of MESSAGES.entries()) {
    assert.equal((await take(receiver)).message_annotations?.['x-stream-offset'], offset);
    assert.ok(bareOf(mock.calls[offset]!.arguments[0]).equals(bare));
  }
});
