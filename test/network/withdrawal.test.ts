/** A node whose disk hangs sends its clients to other nodes. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Warnings } from '../../node/alarms/warnings.ts';
import { WITHDRAWAL_TICK_MS, Withdrawal } from '../../node/network/withdrawal.ts';
import type { Log } from '../../node/plugin-api/log.ts';

test('a node withdraws only after a long stall, and only if other nodes can serve', async () => {
  const health = { isDiskStalled: false, canOthersServe: true };
  let isPortTaken = false;
  let calls: string[] = [];
  const frontEnds = {
    async setWithdrawn(isWithdrawn: boolean) {
      if (isPortTaken) throw new Error('port in use');
      calls.push(isWithdrawn ? 'close ports' : 'open ports');
    },
    closeConnections: async () => void calls.push('close clients'),
  };
  const warnings = new Warnings({ warn() {}, info() {} } as unknown as Log);
  const withdrawal = new Withdrawal(frontEnds, health, warnings, 3 * WITHDRAWAL_TICK_MS);
  const after = async (ticks: number, change: Partial<typeof health>): Promise<string> => {
    Object.assign(health, change);
    calls = [];
    for (let i = 0; i < ticks; i++) await withdrawal.tick();
    return calls.join(', ');
  };
  assert.equal(await after(2, { isDiskStalled: true }), '');
  assert.equal(await after(1, { isDiskStalled: false }), '');
  assert.equal(await after(9, { isDiskStalled: true, canOthersServe: false }), '');
  assert.equal(await after(1, { canOthersServe: true }), 'close ports, close clients');
  assert.equal(await after(1, { canOthersServe: false }), 'close clients', 'a lost link opens no port');
  isPortTaken = true;
  assert.equal(await after(2, { isDiskStalled: false }), '');
  assert.deepEqual(warnings.list(), ['clients cannot connect: port in use']);
  isPortTaken = false;
  assert.equal(await after(9, {}), 'open ports');
  assert.deepEqual(warnings.list(), []);
});
