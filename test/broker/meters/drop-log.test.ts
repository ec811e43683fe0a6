/** The limits of the log of dropped messages. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DROPS } from '../../../node/broker/meters/drops.ts';
import { queue } from '../../cluster/builders.ts';
import { World } from '../support/world.ts';

for (const [name, lines] of [
  ['delivery_limit', 60],
  ['expired', 1],
] as const) {
  test(`10,000 queues that drop messages as ${name} for an hour cause ${lines} lines, and no drop is left out`, () => {
    const { broker, clock, notes } = new World();
    const log = broker.meters.dropLog!;
    const queues = Array.from({ length: 10_000 }, (_, id) => ({ ...queue({ name: `q${id}` }), id }));
    for (let step = 0; step < 360; step++) {
      for (const one of queues) log.add(one, DROPS[name], 1);
      clock.nowMs += 10_000;
      broker.advance(clock.nowMs);
    }
    assert.equal(notes.length, lines);
    assert.match(
      notes[0]!,
      /^dropped 10000 messages \(.*\): queue 'q0' in vhost '\/', .*'q4' in vhost '\/', and others$/,
    );
    log.flush();
    assert.equal(
      notes.reduce((sum, line) => sum + Number(line.split(' ')[1]), 0),
      3_600_000,
    );
  });
}
