/**
 * All connections share one time budget for input per turn, and light senders do not wait for heavy ones. The tests use
 * connections with endless input and a fake clock.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CHANNEL_EVERY_MS, CHANNELS_AT_ONCE } from '../../node/amqp091/channel/channel-pace.ts';
import { INPUT_MS_OF_ALL_PER_TURN, InputTurn } from '../../node/network/input/input-turn.ts';
import { INPUT_MS_PER_TURN, ReadingGate } from '../../node/network/input/reading-gate.ts';
import { methodFrame } from '../../proto/amqp091/frame-writer.ts';
import type { TurnQueue } from '../../proto/base/turn-queue.ts';
import { TestClient } from '../amqp091/support/client.ts';
import { FakeTurns } from '../amqp091/support/fakes.ts';

class Clock {
  nowMs = 0;

  monotonicMs(): number {
    return this.nowMs;
  }

  wallMs(): number {
    return this.nowMs;
  }
}

/** A connection with endless frames that take one millisecond each. */
class Greedy {
  frames = 0;
  readonly gate: ReadingGate;
  private readonly clock: Clock;
  private isReading = true;

  constructor(turn: TurnQueue, clock: Clock, inputTurn: InputTurn) {
    this.clock = clock;
    this.gate = new ReadingGate(this, turn, clock, inputTurn);
  }

  begin(): void {
    this.gate.count(64_000);
    this.handle();
  }

  stopReading(): void {
    this.isReading = false;
  }

  goOnReading(): void {
    this.isReading = true;
    this.handle();
  }

  private handle(): void {
    while (this.isReading) {
      this.gate.countFrame();
      this.clock.nowMs += 1;
      this.frames++;
    }
  }
}

test('all connections share a bounded time per turn, and none starves', () => {
  const turns = new FakeTurns();
  const clock = new Clock();
  const inputTurn = new InputTurn(turns.turn, clock);
  const connections = Array.from({ length: 10 }, () => new Greedy(turns.turn, clock, inputTurn));
  for (const connection of connections) connection.begin();
  turns.endOne();
  for (const connection of connections) connection.frames = 0;
  for (let turn = 0; turn < 100; turn++) {
    const before = clock.nowMs;
    turns.endOne();
    const tookMs = clock.nowMs - before;
    assert.ok(tookMs > 0 && tookMs <= INPUT_MS_OF_ALL_PER_TURN + INPUT_MS_PER_TURN + 1, `a turn of ${tookMs} ms`);
  }
  const counts = connections.map(({ frames }) => frames);
  const spread = Math.max(...counts) - Math.min(...counts);
  assert.ok(spread <= 2 * (INPUT_MS_PER_TURN + 1), `frames handled of each: ${counts.join(', ')}`);
});

test('a connection that sends little is never paused because of other connections', () => {
  const turns = new FakeTurns();
  const clock = new Clock();
  const inputTurn = new InputTurn(turns.turn, clock);
  for (let count = 0; count < 10; count++) new Greedy(turns.turn, clock, inputTurn).begin();
  let isStopped = false;
  const little = new ReadingGate(
    {
      stopReading: () => {
        isStopped = true;
      },
      goOnReading() {},
    },
    turns.turn,
    clock,
    inputTurn,
  );
  for (let turn = 0; turn < 20; turn++) {
    turns.endOne();
    little.count(100);
    little.countFrame();
    assert.equal(isStopped, false);
  }
});

test('a single connection gets its whole share in every turn', () => {
  const turns = new FakeTurns();
  const clock = new Clock();
  const alone = new Greedy(turns.turn, clock, new InputTurn(turns.turn, clock));
  alone.begin();
  for (let turn = 0; turn < 20; turn++) {
    const before = alone.frames;
    turns.endOne();
    assert.ok(alone.frames - before >= INPUT_MS_PER_TURN, `${alone.frames - before} frames`);
  }
});

test('a limited number of channels is opened per turn', async () => {
  const client = await new TestClient().open();
  const numbers = Array.from({ length: CHANNELS_AT_ONCE }, (_, index) => index + 1);
  client.raw(Buffer.concat(numbers.map((number) => methodFrame(number, { name: 'channel.open' }))));
  let opened = client.session.openChannels;
  assert.ok(opened > 0 && opened <= 65, `${opened} in the turn in which they came`);
  while (client.turns.endOne()) {
    const more = client.session.openChannels - opened;
    assert.ok(more <= 65, `${more} in one turn`);
    opened += more;
  }
  assert.equal(opened, CHANNELS_AT_ONCE);
  assert.equal((await client.names()).length, CHANNELS_AT_ONCE);
});

test('opening thousands of channels is rate-limited', async () => {
  const client = await new TestClient().open();
  const numbers = Array.from({ length: 2000 }, (_, index) => index + 1);
  client.raw(Buffer.concat(numbers.map((number) => methodFrame(number, { name: 'channel.open' }))));
  client.turns.endAll();
  const { session } = client;
  assert.ok(session.openChannels >= CHANNELS_AT_ONCE && session.openChannels < CHANNELS_AT_ONCE + 100);
  client.pass(200);
  const due = CHANNELS_AT_ONCE + 200 / CHANNEL_EVERY_MS;
  assert.ok(Math.abs(session.openChannels - due) < 100, `${session.openChannels} after 200 ms, ${due} are due`);
  client.pass(400);
  assert.equal(session.openChannels, 2000);
});
