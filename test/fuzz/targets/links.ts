/** What a broker sends to a link that consumes on channel 1 and publishes on channel 2 of the same connection. */
import assert from 'node:assert/strict';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { ClientSocket } from '../../../node/network/client-socket.ts';
import { BufferPool } from '../../../node/network/output/buffer-pool.ts';
import { LinkedBroker } from '../../../node/plugin-host/links/broker.ts';
import { LinkConnection } from '../../../node/plugin-host/links/connection.ts';
import { parseUri } from '../../../node/plugin-host/links/uri.ts';
import type { TaskContext } from '../../../node/plugin-host/tasks/context.ts';
import { TaskRun } from '../../../node/plugin-host/tasks/task-run.ts';
import { answerTo, delivery, header, method } from '../../plugin-host/links/script.ts';
import { REFUSED, type Target } from '../core/target.ts';
import { AMQP_WORDS } from './samples.ts';

const timers = { after: () => ({ cancel() {} }) };
const buffers = new BufferPool();
const broker = {
  turn: { markDirty() {} },
  clock: { monotonicMs: () => 0 },
  alarms: { reason: null },
  peerAlarms: { reasonFor: () => null },
};
// A link uses only these parts of its node and of its socket.
const context = { timers, broker, maxMessageBytes: 1000 } as unknown as TaskContext;
const socket = { listen() {}, write() {}, pause() {}, resume() {}, end() {}, destroy() {} } as unknown as ClientSocket;
/** The link reports each exception of its parser as a fault of the broker. These texts would be its own bugs. */
const BUG = /Cannot read|is not a function|is not iterable|out of range|outside buffer/;

const answers = (channel: number, ...requests: string[]) => requests.map((request) => answerTo(request, channel));
const SENDING = [
  ...answers(0, 'header', 'connection.start-ok', 'connection.open'),
  ...answers(1, 'channel.open', 'basic.qos', 'basic.consume'),
  Buffer.concat([delivery(1, 1), delivery(1, 2, 'x'.repeat(100))]),
  ...answers(2, 'channel.open', 'confirm.select'),
];
const ENDINGS = [
  [method(2, 'basic.ack', { deliveryTag: 2, multiple: true }), delivery(1, 3), answerTo('basic.cancel', 1)],
  [method(2, 'basic.return'), header(2, 0), method(2, 'basic.ack', { deliveryTag: 2 }), method(2, 'basic.nack')],
  [method(0, 'connection.blocked'), method(2, 'channel.close', { replyCode: 404 }), method(0, 'connection.unblocked')],
  [method(1, 'basic.cancel'), method(0, 'connection.close')],
];

async function check(input: Buffer): Promise<number> {
  const faults: unknown[] = [];
  const onProblem = (problem: unknown, isFailure: boolean) => isFailure && faults.push(problem);
  const owner = { counters: new Map<string, number>(), mayAct: () => true, onProblem };
  const run = new TaskRun(context, { kind: 'fuzz', vhost: '/', name: '' }, owner);
  const connection = new LinkConnection(run, 'amqp://', socket, buffers);
  connection.onLost = run.fail;
  run.guard(async () => {
    await connection.open(parseUri('amqp://'), '/', {});
    const login = { uris: ['amqp://'], defaultVhost: '/', name: 'fuzz', user: null };
    const to = new LinkedBroker(connection, '/', login, () => assert.fail('no timer fires'));
    const change = ({ headers }: { headers: object }) => ({ headers: { count: Object.keys(headers).length } });
    await to.forward({ queue: 'q', to, ackMode: 'on-confirm', prefetch: 1, limit: 3, change });
  });
  // The link must be able to ask before the next answer comes.
  for (let at = 0, end = 0; at < input.length && !run.isOver; at = end) {
    end = input.indexOf(0xce, at) + 1 || input.length;
    connection.onData(input.subarray(at, end));
    await nextTurn();
  }
  run.end();
  assert.ok((owner.counters.get('forwarded') ?? 0) <= 3, 'more messages than the limit were forwarded');
  for (const fault of faults)
    assert.ok(fault instanceof Error && 'code' in fault && !BUG.test(fault.message), `${fault}`);
  return faults.length > 0 ? REFUSED : connection.outbox.writtenBytes;
}

export const linkInput: Target = {
  name: 'link-input',
  claim: 'a link accepts the input of its broker, or fails with an error that blames the broker',
  casesInTests: 3000,
  corpus: ENDINGS.map((ending) => Buffer.concat([...SENDING, ...ending])),
  dictionary: AMQP_WORDS,
  bytesMax: 2000,
  generate: null,
  growth: { factor: 4, constant: 1000 },
  check,
};
