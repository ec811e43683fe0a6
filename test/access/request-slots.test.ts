/** The order in which a login server gets its requests when it cannot answer all of them at once. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { LoginTarget } from '../../node/access/access.ts';
import { RequestSlots, WAITING_MAX } from '../../node/access/request-slots.ts';
import { LONG_WAIT_MS } from '../../node/base/waiting-line.ts';

/** Returns the indexes of the requests that get the only slot, in their order. */
async function orderOf(requests: readonly (LoginTarget | null)[], waitMs = 0): Promise<number[]> {
  let nowMs = 0;
  const slots = new RequestSlots({ monotonicMs: () => nowMs }, { count: 1, waitMsMax: 600_000 });
  await slots.take(null);
  const order: number[] = [];
  const served = requests.map(async (login, index) => {
    await slots.take(login);
    order.push(index);
    slots.release();
  });
  nowMs = waitMs;
  slots.release();
  await Promise.allSettled(served);
  return order;
}

test('questions come first, after a long wait the newest login, and never that of a client that has left', async () => {
  const requests = [{}, null, { hasLeft: () => true }, {}, null];
  assert.deepEqual(await orderOf(requests), [1, 4, 0, 3]);
  assert.deepEqual(await orderOf(requests, LONG_WAIT_MS), [1, 4, 3, 0]);
});

test('questions cannot keep a login out', async () => {
  assert.equal((await orderOf([{}, ...Array(100).fill(null)])).indexOf(0), 8);
});

test('the number and the time of waiting requests are limited', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] });
  const slots = new RequestSlots({ monotonicMs: () => 0 }, { count: 1, waitMsMax: 5000 });
  await slots.take(null);
  const waiting = Promise.allSettled(Array.from({ length: WAITING_MAX }, () => slots.take({})));
  await assert.rejects(slots.take(null), /already waiting/);
  t.mock.timers.tick(5000);
  assert.ok((await waiting).every(({ status }) => status === 'rejected'));
  slots.release();
  await slots.take(null);
});

test('1,000 clients with a time limit of 10 s all connect, although the server gives 50 answers in a second', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] });
  let seconds = 0;
  const slots = new RequestSlots({ monotonicMs: () => 1000 * seconds }, { count: 50, waitMsMax: 15_000 });
  const connected = new Set<number>();
  const ask = async (login: LoginTarget | null): Promise<void> => {
    await slots.take(login);
    await new Promise((resolve) => setTimeout(resolve, 1000));
    slots.release();
  };
  const attempt = async (client: number): Promise<void> => {
    const untilSeconds = seconds + 10;
    const hasLeft = (): boolean => seconds >= untilSeconds;
    await ask({ hasLeft });
    if (!hasLeft()) await ask(null);
    if (!hasLeft()) connected.add(client);
  };
  while (connected.size < 1000 && seconds < 90) {
    for (let client = seconds % 10; client < 1000; client += 10) {
      if (!connected.has(client)) attempt(client).catch(() => {}); // it tries again
    }
    await nextTurn();
    seconds++;
    t.mock.timers.tick(1000);
    await nextTurn();
  }
  assert.ok(seconds <= 50, `${connected.size} clients after ${seconds} s; the server needs 40 s`);
});

test('quick answers give a crowd three times the slots, and slow ones take them back', async () => {
  const slots = new RequestSlots({ monotonicMs: () => 0 }, { count: 2, waitMsMax: 600_000 });
  let takenCount = 0;
  for (let i = 0; i < 100; i++) void slots.take(null).then(() => takenCount++);
  const takenAfter = async (answers: number, isQuick: boolean): Promise<number> => {
    for (let i = 0; i < answers; i++, takenCount--) slots.release(isQuick);
    await new Promise(setImmediate);
    return takenCount;
  };
  const counts = [await takenAfter(0, true), await takenAfter(20, true), await takenAfter(20, false)];
  assert.deepEqual(counts, [2, 6, 2]);
});
