/** The metrics that are calculated from the status of a queue's replicas. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { replicaMetrics } from '../../../node/plugins/prometheus/families/queues.ts';
import type { QueueRow } from '../../../node/plugins/prometheus/rows.ts';

test('the lag is the distance from the leader to the slowest replica whose position is known', () => {
  const lag = replicaMetrics.find(({ name }) => name === 'warren_queue_replication_lag_entries')!;
  const cases = [
    { ends: [100, 100, 100], expected: 0 },
    { ends: [90, 100, 40], expected: 60 },
    { ends: [null, 100, 95], expected: 5 },
    { ends: [null, null, null], expected: null },
  ];
  for (const { ends, expected } of cases) {
    const replicas = { leader: 'node-1', replicas: ends.map((end, index) => ({ nodeId: `node-${index}`, end })) };
    assert.equal(lag.value({ replicas } as unknown as QueueRow), expected);
  }
});
