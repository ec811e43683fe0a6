/**
 * The common structure of most tests in test/limits: an expensive client works while another client makes requests.
 * Checks that memory stays bounded and that the other client is served.
 */
import assert from 'node:assert/strict';
import type { LimitedWarren, Scope } from './limited-warren.ts';
import { mib } from './process-memory.ts';
import { Pulse } from './pulse.ts';

/** Longest time for one request of the other client, on a machine that is busy with other tests. */
const BEAT_MS_MAX = 2000;
/**
 * The minimum number of requests of the other client that must be answered. If the expensive client finishes early, one
 * answer per `BEAT_MEAN_MS_MAX` is enough.
 */
const BEATS_MEANWHILE = 10;
const BEAT_MEAN_MS_MAX = 250;

/**
 * Runs `offend`, and checks that the memory of the process grows by at most `growthBytesMax` above its idle size.
 * @param offend receives the other client, so that it can keep up its load until that client has been answered
 */
export async function beside(
  scope: Scope,
  warren: LimitedWarren,
  growthBytesMax: number,
  offend: (other: Pulse) => Promise<void>,
  beatMsMax = BEAT_MS_MAX,
): Promise<void> {
  const pulse = await Pulse.start(warren.address, warren.process.pid);
  await pulse.answers(1);
  const beatsBefore = pulse.answered;
  const startedAt = performance.now();
  await offend(pulse);
  const beats = pulse.answered - beatsBefore;
  const offendedMs = Math.round(performance.now() - startedAt);
  await pulse.stop();
  const growthBytes = warren.memory.peakBytes - warren.idleBytes;
  scope.diagnostic(
    `grew by ${mib(growthBytes)}; ${beats} beats in ${offendedMs} ms, slowest ${Math.round(pulse.slowestMs)} ms`,
  );
  assert.ok(growthBytes < growthBytesMax, `resident memory grew by ${mib(growthBytes)}`);
  const beatsMin = Math.min(BEATS_MEANWHILE, Math.floor(offendedMs / BEAT_MEAN_MS_MAX));
  assert.ok(beats >= beatsMin, `others had ${beats} answers in ${offendedMs} ms, expected ${beatsMin}`);
  assert.ok(pulse.slowestMs < beatMsMax, `another client waited ${Math.round(pulse.slowestMs)} ms`);
}
