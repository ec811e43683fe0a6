/**
 * QoS 2 publishes of a client (rules Q1 to Q4). In the random walks, the client reuses a few packet ids and repeats its
 * packets in any order, queues refuse messages, and publishes of crashed connections arrive late.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  ACTIVE_SLOTS_MAX,
  Incoming,
  UNANSWERED_MAX,
  WAITING_BYTES_MAX,
} from '../../../../node/plugins/mqtt/exactly-once/incoming.ts';
import { LastSequences } from '../../../../proto/entry/last-sequences.ts';
import type { Message } from '../../../../proto/entry/message.ts';
import { ReasonCode } from '../../../../proto/mqtt/errors.ts';
import { messageOf } from '../../../support/queues/test-bench.ts';
import { type Channel, connectionWith, Model, numbersBelow } from './model.ts';

const MESSAGES = 40;

class Walk extends Model {
  readonly queues = numbersBelow(2).map(() => ({ sequences: new LastSequences(), numbers: [] as number[] }));
  /** Messages of an MQTT 5 client that were refused. */
  readonly refused = new Set<number>();
  private readonly inFlight = new Map<number, number | 'released'>();
  private readonly isVersion5 = this.random.below(2) === 0;
  private links: Channel[] = [];
  private incoming = this.connect();
  private nextNumber = 0;

  run(): void {
    for (const packetId of [1, 2, 3, 4]) this.publishNext(packetId);
    while (this.step()) if (this.random.below(40) === 0) this.reconnect();
    assert.deepEqual([this.inFlight.size, this.rows], [0, []]);
  }

  private connect(): Incoming {
    this.links = this.queues.map(() => this.channel());
    const connection = connectionWith({
      forward: (packetId, message) => this.forward(packetId, message),
      sendPubrec: (packetId, reasonCode) => this.toClient.push(() => this.onPubrec(packetId, reasonCode)),
      sendPubcomp: (packetId) => this.toClient.push(() => this.publishNext(packetId)),
    });
    return new Incoming(connection, this, this.rows, this.isVersion5);
  }

  private reconnect(): void {
    this.crash();
    for (const link of this.links) link.length = this.random.below(link.length + 1);
    this.incoming = this.connect();
    const ids = [...this.inFlight.keys()];
    while (ids.length > 0) this.send(ids.splice(this.random.below(ids.length), 1)[0]!);
  }

  private forward(packetId: number, message: Message): void {
    const { incoming } = this;
    const { publisherId, sequence } = message;
    const answers: number[] = [];
    for (const [i, { sequences, numbers }] of this.queues.entries()) {
      this.links[i]!.push(() => {
        const isRefused = this.random.below(20) === 0;
        if (!isRefused && !sequences.has(publisherId, sequence)) {
          sequences.add(publisherId, sequence);
          numbers.push(Number(message.body()));
        }
        answers.push(isRefused ? ReasonCode.quotaExceeded : ReasonCode.success);
        if (answers.length === 2 && incoming === this.incoming) incoming.onForwarded(packetId, Math.max(...answers));
      });
    }
  }

  private onPubrec(packetId: number, reasonCode: number): void {
    if (reasonCode === ReasonCode.success) {
      this.inFlight.set(packetId, 'released');
      this.send(packetId);
    } else if (this.isVersion5) this.publishNext(packetId);
    else this.reconnect();
  }

  /** After an MQTT 5 refusal, the broker guarantees nothing for the message, even if its PUBREC is lost. */
  override delete(packetId: number, done: () => void): void {
    const number = this.inFlight.get(packetId);
    if (this.isVersion5 && typeof number === 'number') this.refused.add(number);
    super.delete(packetId, done);
  }

  private publishNext(packetId: number): void {
    this.inFlight.delete(packetId);
    if (this.nextNumber === MESSAGES) return;
    this.inFlight.set(packetId, this.nextNumber++);
    this.send(packetId);
  }

  private send(packetId: number): void {
    const state = this.inFlight.get(packetId);
    if (state === 'released') this.toBroker.push(() => this.incoming.onPubrel(packetId));
    else this.toBroker.push(() => this.incoming.onPublish(packetId, messageOf(String(state)), false));
  }
}

test('every queue gets every accepted message once, wherever the connection crashes', () => {
  for (const seed of numbersBelow(500)) {
    const walk = new Walk(seed);
    walk.run();
    const accepted = (numbers: number[]) => numbers.filter((n) => !walk.refused.has(n)).sort((a, b) => a - b);
    for (const { numbers } of walk.queues)
      assert.deepEqual(accepted(numbers), accepted(numbersBelow(MESSAGES)), `seed ${seed}`);
  }
});

function recorded(journal: Model | null): { incoming: Incoming; calls: string[] } {
  const calls: string[] = [];
  const connection = connectionWith({
    forward: (packetId) => calls.push(`forward ${packetId}`),
    sendPubrec: (packetId) => calls.push(`pubrec ${packetId}`),
    sendPubcomp: (packetId, reasonCode) => calls.push(`pubcomp ${packetId} ${reasonCode}`),
    onExactlyOnceFlow: (isOpen) => calls.push(`flow ${isOpen}`),
  });
  return { incoming: new Incoming(connection, journal, [], true), calls };
}

for (const journal of [null, new Model(1)]) {
  test(`a duplicate and an early PUBREL wait for the queues, ${journal === null ? 'without' : 'with'} a journal`, () => {
    const { incoming, calls } = recorded(journal);
    for (const body of ['a', 'a']) incoming.onPublish(1, messageOf(body), false);
    incoming.onPubrel(1);
    journal?.drain();
    assert.deepEqual(calls.splice(0), ['forward 1']);
    incoming.onForwarded(1, ReasonCode.success);
    incoming.onPubrel(1);
    journal?.drain();
    assert.deepEqual(calls, ['pubrec 1', 'pubrec 1', 'pubcomp 1 0', `pubcomp 1 ${ReasonCode.packetIdNotFound}`]);
  });
}

for (const { name, count, body } of [
  { name: 'messages', count: UNANSWERED_MAX + 1, body: '' },
  { name: 'bytes', count: 256, body: 'x'.repeat(WAITING_BYTES_MAX / 256) },
]) {
  test(`a client is paused while too many ${name} wait for a slot`, () => {
    const journal = new Model(1);
    const { incoming, calls } = recorded(journal);
    for (const i of numbersBelow(count)) incoming.onPublish(i + 1, messageOf(body), false);
    journal.drain();
    assert.deepEqual(calls.splice(0), ['flow false', ...numbersBelow(ACTIVE_SLOTS_MAX).map((i) => `forward ${i + 1}`)]);
    for (const i of numbersBelow(count)) {
      incoming.onForwarded(i + 1, ReasonCode.success);
      journal.drain();
    }
    assert.deepEqual(
      [calls.filter((call) => call.startsWith('flow')), calls.at(-1)],
      [['flow true'], `pubrec ${count}`],
    );
  });
}
