/**
 * Runs the simulator from the command line:
 * `node test/sim/main.ts --seeds 1000 --from 1 [--scenario faults|founding|replicas|brokers|absences|adoption|cancels|credits|departures|damage|deferrals|isolation|moves|streams|tasks|jobs|keys|chains|standby|troubles|waits|limits] [--trace] [--progress] [--until-failure] [--seconds 600]`.
 *
 * `--habit NAME` runs `waits` with one habit. `--roomy` runs it without a shortage.
 *
 * Prints how often each event occurred, and the seed of each life with a failed check.
 */
import '../support/checking.ts';
import { argument } from './arguments.ts';
import {
  absences,
  adoption,
  brokers,
  cancels,
  credits,
  damage,
  deferrals,
  departures,
  isolation,
  moves,
  streams,
  troubles,
} from './broker-scenario.ts';
import { chains } from './chain-scenario.ts';
import { jobs } from './job-scenario.ts';
import { keys } from './key-scenario.ts';
import { SCENARIOS } from './metadata-scenario.ts';
import { replicas } from './replication-scenario.ts';
import { standby } from './standby-scenario.ts';
import { lastTexts } from './support/broker-world.ts';
import type { MetadataWorld } from './support/metadata-world.ts';
import { tasks } from './task-scenario.ts';
import { limits, waits } from './wait-scenario.ts';
import { HABIT_NAMES } from './waits/habits.ts';

const habit = HABIT_NAMES.find((name) => name === argument('--habit', ''));
if (habit === undefined && process.argv.includes('--habit'))
  throw new Error(`the habits are: ${HABIT_NAMES.join(' ')}`);
const choices = { ...(habit && { habit, isShort: true }), ...(process.argv.includes('--roomy') && { isShort: false }) };

type Live = (seed: number) => MetadataWorld | Promise<MetadataWorld>;
const scenarios: Readonly<Record<string, Live>> = {
  ...SCENARIOS,
  replicas,
  brokers,
  absences,
  adoption,
  cancels,
  credits,
  streams,
  damage,
  deferrals,
  departures,
  isolation,
  moves,
  tasks,
  jobs,
  keys,
  chains,
  standby,
  troubles,
  waits: (seed) => waits(seed, choices),
  limits,
};

const seeds = Number(argument('--seeds', '100'));
const from = Number(argument('--from', '1'));
const only = argument('--scenario', habit === undefined ? '' : 'waits');
const totals = new Map<string, number>();
let failures = 0;
let simulatedMs = 0;
const startedAt = Date.now();

const endAt = startedAt + 1000 * Number(argument('--seconds', 'Infinity'));
let played = 0;

const isOver = (): boolean => Date.now() > endAt || (failures > 0 && process.argv.includes('--until-failure'));

for (let seed = from; seed < from + seeds && !isOver(); seed++) {
  if (process.argv.includes('--progress') && (seed - from) % 25 === 0 && seed > from)
    console.log(`${seed - from} lives`);
  for (const [name, live] of Object.entries(scenarios)) {
    if (only !== '' && only !== name) continue;
    played++;
    try {
      const world = await live(seed);
      simulatedMs += world.events.nowMs;
      for (const [what, count] of world.counts) totals.set(what, (totals.get(what) ?? 0) + count);
      totals.set('event', (totals.get('event') ?? 0) + world.events.count);
      totals.set('frame', (totals.get('frame') ?? 0) + world.network.frameCount);
      totals.set('link', (totals.get('link') ?? 0) + world.network.linkCount);
    } catch (error) {
      // A bug of the product or of the simulator. Both need attention.
      failures++;
      if (process.argv.includes('--trace')) console.log(lastTexts().join('\n'));
      console.log(`${name} seed ${seed}: ${error instanceof Error ? error.stack : String(error)}\n`);
    }
  }
}

totals.set('life', played);
for (const [what, count] of [...totals].sort()) console.log(`${String(count).padStart(10)}  ${what}`);
const seconds = (Date.now() - startedAt) / 1000;
console.log(
  `${played} seeds from ${from}, ${failures} failures, ${(simulatedMs / 1000).toFixed(0)} s simulated in ${seconds.toFixed(1)} s`,
);
process.exitCode = failures === 0 ? 0 : 1;
