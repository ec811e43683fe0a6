/** The message time of one node, while it runs and over restarts. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RunningTime, TIME_TICK_MS } from '../../../cluster/time/running-time.ts';
import type { TimeNote } from '../../../storage/directory/time-notes.ts';

const T = 1_700_000_000_000;
const HOUR_MS = 3_600_000;

class Machine {
  wallMs = T;
  upMs = 500;
  note: TimeNote | null = null;
  notes = 0;

  start(): RunningTime {
    const clock = { monotonicMs: () => this.upMs, wallMs: () => this.wallMs };
    const save = (note: TimeNote): void => {
      this.note = note;
      this.notes++;
    };
    const time = new RunningTime(clock, { last: this.note, save });
    time.followNone();
    return time;
  }

  pass(ms: number, time: RunningTime | null = null): void {
    for (let passed = 0; passed < ms; passed += TIME_TICK_MS) {
      this.upMs += TIME_TICK_MS;
      this.wallMs += TIME_TICK_MS;
      time?.tick();
    }
  }
}

test('message time advances with the monotonic clock and ignores changes of the wall clock', () => {
  for (const changeMs of [HOUR_MS, -HOUR_MS]) {
    const machine = new Machine();
    const time = machine.start();
    assert.equal(time.nowMs(), T);
    machine.wallMs += changeMs;
    machine.pass(5000, time);
    assert.equal(time.nowMs(), T + 5000);
  }
});

test('a restart adds the downtime to message time, even if the clock was wrong before', () => {
  for (const changeMs of [0, HOUR_MS, -HOUR_MS]) {
    const machine = new Machine();
    const time = machine.start();
    machine.wallMs += changeMs;
    machine.pass(5000, time);
    machine.upMs = 0;
    machine.pass(10_000);
    assert.equal(machine.start().nowMs(), T + 15_000, `changed by ${changeMs} ms`);
  }
});

test('a restart never sets message time back further than its last saved value', () => {
  const machine = new Machine();
  const time = machine.start();
  machine.pass(HOUR_MS, time);
  machine.wallMs -= HOUR_MS;
  const restartedMs = machine.start().nowMs();
  assert.ok(restartedMs > T + HOUR_MS - 61_000 && restartedMs <= T + HOUR_MS, `${restartedMs - T} ms`);
});

test('a node saves its message time once a minute, and at once after its clock was set', () => {
  const machine = new Machine();
  const time = machine.start();
  machine.pass(10 * 60_000, time);
  assert.equal(machine.notes, 10);
  machine.wallMs += HOUR_MS;
  machine.pass(TIME_TICK_MS, time);
  assert.equal(machine.notes, 11);
});
