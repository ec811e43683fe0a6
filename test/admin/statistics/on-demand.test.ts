/** Statistics that can't be started, for example because no file descriptor is left to load their code. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { OnDemandStatistics } from '../../../node/admin/statistics/on-demand.ts';
import type { RunningStatisticsParts } from '../../../node/admin/statistics/running-statistics.ts';
import { Plugins } from '../../../node/plugin-host/plugins.ts';
import { catalogue } from '../../config/plugin-settings.ts';

test('a failed start of the statistics is reported and fails their questions, but not the process or its stop', async () => {
  const fault = new Error('EMFILE');
  const parts = {
    plugins: new Plugins(catalogue, ['rabbitmq_management']),
    get values(): never {
      throw fault;
    },
  };
  const reported: unknown[] = [];
  const statistics = new OnDemandStatistics(parts as unknown as RunningStatisticsParts, (error) =>
    reported.push(error),
  );
  await assert.rejects(statistics.memory('node'), fault);
  await statistics.stop();
  assert.deepEqual(reported, [fault]);
});
