/** How the alarms that another node reports begin and end for the publishers of this one. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Health } from '../../cluster/membership/health.ts';
import { watchPeerAlarms } from '../../node/alarms/peer-alarm-watch.ts';
import { Warnings } from '../../node/alarms/warnings.ts';
import type { Log } from '../../node/plugin-api/log.ts';
import type { AliveFrame } from '../../proto/peer/member-frames.ts';
import { NODE_A, NODE_B, TwoBrokers } from '../broker/support/two-brokers.ts';

for (const ending of ['it reports no alarm on the next link', 'it is considered dead'] as const) {
  test(`the alarm of a node outlasts its link until ${ending}`, () => {
    const two = new TwoBrokers();
    const { metadata, broker } = two.b;
    const health = new Health(NODE_B, { slowDelayMs: 50, probationMs: 1000 }, metadata.view);
    const warnings = new Warnings({ warn: () => {}, info: () => {} } as unknown as Log);
    watchPeerAlarms({ nodeId: NODE_B, metadata, warnings }, health, broker.peerAlarms);
    const report = (memory: boolean): void => {
      const vitals = { alarms: { memory, disk: false }, sickness: null, delayMs: 0 };
      health.onAlive(NODE_A, { isDiskStalled: false, vitals } as AliveFrame, null);
    };
    const state = () => [broker.peerAlarms.isAny, warnings.faults().map(({ node, cause }) => `${node} ${cause}`)];

    report(true);
    health.onLinkDown(NODE_A);
    assert.deepEqual(state(), [true, ['rabbit@node-a memory-alarm']]);
    if (ending === 'it is considered dead') two.apply({ type: 'node-down', nodeId: NODE_A, incarnation: 1 });
    else report(false);
    assert.deepEqual(state(), [false, []]);
  });
}
