/** A link fails with a clear error if its broker is broken or silent. The broker is a script on a free port. */
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { type TestContext, test } from 'node:test';
import { startShovels } from '../../plugins/shovel/support.ts';
import { frame } from '../../support/raw-client/connection.ts';
import { decodeMethod } from '../../support/raw-client/method-codec.ts';
import { waitFor } from '../../support/wait-for.ts';
import { answerTo, delivery, header, method } from './script.ts';

/** Returns what the broker sends instead of the right answer. Null closes the socket. */
type Fault = (right: Buffer, channel: number) => readonly (Buffer | string)[] | null;
type Case = readonly [title: string, request: string, fault: Fault, reason: RegExp];

async function startBroker(context: TestContext, faultyRequest: string, fault: Fault) {
  const state = { openCount: 0, uri: '' };
  const server = createServer({ noDelay: true }, (socket) => {
    state.openCount++;
    socket.on('error', () => {}).on('close', () => state.openCount--);
    const answer = (request: string, channel: number): void => {
      const right = answerTo(request, channel);
      const parts = request === faultyRequest ? fault(right, channel) : [right];
      if (parts === null) socket.end();
      else socket.write(Buffer.concat(parts.map((part) => Buffer.from(part))));
    };
    let input = Buffer.alloc(0);
    socket.on('data', (chunk: Buffer) => {
      input = Buffer.concat([input, chunk]);
      while (input.length >= 8) {
        const isHeader = input[0] === 0x41;
        const bytes = isHeader ? 8 : input.readUInt32BE(3) + 8;
        if (input.length < bytes) return;
        if (isHeader) answer('header', 0);
        if (input[0] === 1) answer(decodeMethod(0, input.subarray(7, bytes - 1)).name, input.readUInt16BE(1));
        input = input.subarray(bytes);
      }
    });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  context.after(() => void server.close());
  state.uri = `amqp://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return state;
}

const deliver = (channel: number) => method(channel, 'basic.deliver', { deliveryTag: 1 });
const afterConsume = (title: string, frames: (channel: number) => Buffer[], reason: RegExp): Case => [
  title,
  'basic.consume',
  (right, channel) => [right, ...frames(channel)],
  reason,
];
const CLOSE = method(0, 'connection.close', { replyCode: 320, replyText: 'going\naway' });

const SOURCES: readonly Case[] = [
  ['HTTP', 'header', () => ['HTTP/1.1 400 Bad Request\r\n\r\n'], /does not speak AMQP 0-9-1/],
  ['AMQP 1.0', 'header', () => ['AMQP\0\x01\0\0'], /does not speak AMQP 0-9-1/],
  ['no greeting', 'header', () => [], /no answer to the protocol header within 1 s/],
  ['no answer to the login', 'connection.start-ok', () => [], /no answer to connection.start-ok within 1 s/],
  ['an end at the login', 'connection.start-ok', () => null, /closed the connection/],
  ['other mechanisms', 'header', () => [method(0, 'connection.start', { mechanisms: 'X' })], /expected one of X/],
  ['another answer', 'basic.consume', (_, channel) => [method(channel, 'tx.select-ok')], /unexpected tx.select-ok/],
  afterConsume('no heartbeat', () => [], /no heartbeat for 2 s/),
  afterConsume('a close', () => [CLOSE], /: going away$/),
  afterConsume('an oversized frame', () => [Buffer.from([1, 0, 1, 127, 0, 0, 0, 0])], /frame_too_large/),
  afterConsume('a wrong end of a frame', () => [frame(8, 0, Buffer.alloc(0), 0)], /invalid_frame_end_marker/),
  afterConsume('an unknown method', (n) => [frame(1, n, Buffer.from([0, 9, 0, 9]))], /unknown method 9.9/),
  afterConsume('an answer without a call', (n) => [method(n, 'basic.qos-ok')], /unexpected basic.qos-ok/),
  afterConsume('a header without a method', (n) => [header(n, 1)], /unexpected content header/),
  afterConsume('a method in a message', (n) => [deliver(n), deliver(n)], /in the middle of a message/),
  afterConsume('a surplus of body', (n) => [deliver(n), header(n, 1), frame(3, n, Buffer.alloc(2))], /body frame/),
  afterConsume('a cancel', (n) => [delivery(n, 1), method(n, 'basic.cancel')], /the queue was deleted/),
];
const DESTINATIONS: readonly Case[] = [
  ['a close directly after the login', 'connection.open', (right) => [right, CLOSE], /going away/],
  ['an end instead of a confirm', 'basic.publish', () => null, /closed the connection/],
  ['a confirm too many', 'basic.publish', (_, n) => [method(n, 'basic.ack', { deliveryTag: 9 })], /of message 9/],
];

test('a link fails, and closes its socket', { concurrency: 4 }, async (t) => {
  const { pair } = await startShovels(t);
  const check = (side: string, [title, request, fault, reason]: Case) =>
    t.test(`${side}: ${title}`, async (t) => {
      const broker = await startBroker(t, request, fault);
      const { from, set, fill, holds, until } = await pair();
      // Only the cases of silence get short time limits, which a busy machine could exceed.
      const query = /no heartbeat/.test(title) ? '?heartbeat=1' : /^no /.test(title) ? '?connection_timeout=1000' : '';
      await fill('kept');
      await set({ [`${side}-uri`]: broker.uri + query, 'dest-queue': undefined, 'reconnect-delay': 0 });
      await until({ state: 'terminated', reason, failures: 1 });
      await waitFor(() => broker.openCount === 0);
      await holds(from, 1);
    });
  await Promise.all([...SOURCES.map((it) => check('src', it)), ...DESTINATIONS.map((it) => check('dest', it))]);
});
