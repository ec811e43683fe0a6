/** How long identical requests share an answer, and how many answers are kept. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SharedAnswers } from '../../node/http/shared-answers.ts';

class Dashboard {
  nowMs = 0;
  private readonly shared = new SharedAnswers(() => this.nowMs);

  /** Returns whether the request got the answer of an earlier one. */
  async isShared(key: string, { generation = 0, costMs = 0, bytes = 1 } = {}): Promise<boolean> {
    let isShared = true;
    await this.shared.get(key, generation, async () => {
      isShared = false;
      this.nowMs += costMs;
      return { status: 200, headers: {}, body: Buffer.alloc(bytes) };
    });
    return isShared;
  }
}

test('an answer is shared for one second, and an expensive one for up to five', async () => {
  for (const [costMs, lifetimeMs] of [
    [1, 1000],
    [10, 4000],
    [900, 5000],
  ] as const) {
    const dashboard = new Dashboard();
    await dashboard.isShared('a', { costMs });
    dashboard.nowMs += lifetimeMs - 1;
    assert.equal(await dashboard.isShared('a'), true);
    dashboard.nowMs++;
    assert.equal(await dashboard.isShared('a'), false);
  }
});

test('simultaneous requests share an answer, unless something changed in between', async () => {
  const dashboard = new Dashboard();
  const requests = [0, 0, 1].map((generation) => dashboard.isShared('a', { generation }));
  assert.deepEqual(await Promise.all(requests), [false, true, false]);
});

test('the oldest answer is dropped above 200 answers or 16 MiB', async () => {
  for (const [count, bytes] of [
    [200, 1],
    [2, 8 * 1024 * 1024],
  ] as const) {
    const dashboard = new Dashboard();
    for (let i = 0; i < count; i++) await dashboard.isShared(String(i), { bytes });
    assert.equal(await dashboard.isShared('0'), true);
    await dashboard.isShared('one more');
    assert.equal(await dashboard.isShared('0'), false);
  }
});

test('requests that arrive while a fresh answer is being made share the next one', async () => {
  const shared = new SharedAnswers(() => 0);
  let made = 0;
  const ask = async () =>
    (await shared.fresh('a', async () => ({ status: ++made, headers: {}, body: Buffer.alloc(0) }))).status;
  assert.deepEqual(await Promise.all([ask(), ask(), ask()]), [1, 2, 2]);
  assert.equal(await ask(), 3);
});
