/** How long the other nodes warn about a sick node that loses its links. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Health } from '../../cluster/membership/health.ts';
import { warnAboutSickness } from '../../node/alarms/sickness-warnings.ts';
import { Warnings } from '../../node/alarms/warnings.ts';
import type { Log } from '../../node/plugin-api/log.ts';
import type { AliveFrame, Sickness } from '../../proto/peer/member-frames.ts';
import { FakeTimers } from '../amqp091/support/fakes.ts';
import { NODE_A, NODE_B, TwoBrokers } from '../broker/support/two-brokers.ts';

for (const ending of ['it reports its health', 'it stays away for 10 s'] as const) {
  test(`a node that loses its link in every pause has one warning, until ${ending}`, () => {
    const health = new Health(NODE_B, { slowDelayMs: 50, probationMs: 1000 }, new TwoBrokers().b.metadata.view);
    const lines: string[] = [];
    const log = { warn: () => lines.push('raised'), info: () => lines.push('cleared') };
    const warnings = new Warnings(log as unknown as Log);
    const timers = new FakeTimers();
    warnAboutSickness(health, warnings, timers, () => 'a');
    const report = (sickness: Sickness | null): void => {
      const vitals = { alarms: { memory: false, disk: false }, sickness, delayMs: 0 };
      health.onAlive(NODE_A, { isDiskStalled: false, vitals } as AliveFrame, null);
    };
    const state = () => [warnings.faults().map(({ cause }) => cause), lines];

    for (let pause = 0; pause < 4; pause++) {
      report('slow-process');
      timers.advance(2000);
      health.onLinkDown(NODE_A);
      timers.advance(3000);
      assert.deepEqual(state(), [['slow-process'], ['raised']]);
    }
    if (ending === 'it reports its health') report(null);
    else timers.advance(7000);
    assert.deepEqual(state(), [[], ['raised', 'cleared']]);
  });
}
