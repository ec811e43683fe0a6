/** Sums of the histories of several nodes. Samples are listed newest first. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { columnOf, layouts } from '../../../node/admin/statistics/layouts.ts';
import { addMeasured, nothingMeasured, statisticsOf } from '../../../node/admin/statistics/measured.ts';
import { counterFields } from '../../../node/http/statistics-json.ts';

const LONG = { value: 30, samples: [30, 20, 10, null] };
const SHORT = { value: 905, samples: [905, 900, null, null] };
const EMPTY = { value: 900, samples: [null, null, null, null] };

for (const [claim, name, other, expected] of [
  ['a shorter history causes no jump in a counter', 'publish', SHORT, [935, 920, 910, null]],
  ['a node without samples adds its current counter', 'publish', EMPTY, [930, 920, 910, null]],
  ['unknown lengths count as 0', 'messages_ready', SHORT, [935, 920, 10, null]],
] as const) {
  test(`${claim}, whichever node answers first`, () => {
    const column = columnOf('vhosts', name);
    for (const nodes of [
      [LONG, other],
      [other, LONG],
    ]) {
      const sum = nothingMeasured(layouts.vhosts);
      for (const { value, samples } of nodes) {
        const measured = nothingMeasured(layouts.vhosts);
        measured.values[column] = value;
        measured.samples[column] = samples;
        addMeasured(layouts.vhosts, sum, measured);
      }
      assert.deepEqual(sum.samples[column], expected);
    }
  });
}

test('the history of all messages includes a node whose release has no column for delayed ones', () => {
  const measured = nothingMeasured(layouts.queues);
  measured.samples[columnOf('queues', 'messages_ready')] = [5];
  measured.samples[columnOf('queues', 'messages_unacknowledged')] = [2];
  const lengths = { untilMs: 1000, incrementMs: 1000, count: 1 };
  const times = { lengths, messageRates: null, dataRates: null, nodeStats: null };
  const { counters } = statisticsOf(layouts.queues, measured, times);
  assert.deepEqual(counters['messages']?.samples, [{ sample: 7, timestamp: 1000 }]);
  assert.deepEqual(counters['messages_delayed']?.samples, []);
  assert.deepEqual(counterFields(counters)['messages_delayed_details'], {
    avg: null,
    avg_rate: null,
    rate: 0,
    samples: [],
  });
});
