/**
 * Runs many lives of brokers on all processors:
 * `node test/sim/many.ts --seeds 2000 [--from 1] [--seconds 600]`. Each of the `RARE_SCENARIOS` gets one in
 * twenty lives. `waits` adds a quarter, and at least one life for each habit. As many lives follow with the next seeds, as
 * long as a required event has not occurred. After the given time, no new life begins, so a slow machine runs fewer.
 *
 * It fails if a check has failed, or if the lives lacked one of the required events: every fault, every limit, both alarms,
 * elections, changes of in-sync sets, both answers to a returning replica, a lease that was not held, and at least half of the
 * confirms during some fault. The last line has the totals.
 */
import '../support/checking.ts';
import { type ChildProcess, spawn } from 'node:child_process';
import { availableParallelism } from 'node:os';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { argument } from './arguments.ts';
import { FAULT_NAMES } from './broker-scenario.ts';
import { WAIT_EVENTS } from './wait-scenario.ts';
import { HABIT_NAMES } from './waits/habits.ts';
import { LIMIT_NAMES } from './waits/sizes.ts';

/** Events that must happen at least once. Otherwise, the lives do not check enough. */
const EVENTS = [
  ...FAULT_NAMES.map((name) => `fault: ${name}`),
  ...WAIT_EVENTS,
  'election',
  'in-sync set shrinks',
  'in-sync set grows',
  'join answered by a cut',
  'join answered by a sync',
  'messages fetched',
  'lease not held',
  'log from before the cluster adopted',
  'record damaged',
  'task moved',
  'retry kept by a new leader',
  'move to the same leader',
  'frame in the lane for large publishes',
  'frame in the lane for large deliveries',
];
/** These scenarios run one after the other, beside `brokers`. The last one has the longest lives. */
const RARE_SCENARIOS = [
  'adoption',
  'cancels',
  'credits',
  'damage',
  'deferrals',
  'isolation',
  'absences',
  'jobs',
  'keys',
  'chains',
  'standby',
  'moves',
  'tasks',
  'troubles',
  'streams',
];
const RARE_ONE_IN = 20;
/** An event that is missing after this many rounds of lives counts as impossible. */
const ROUNDS_MAX = 20;
/** Options for one long-running process per processor that creates much garbage. */
const NODE_OPTIONS = ['--single-threaded-gc', '--max-semi-space-size=64', '--no-flush-bytecode'];

const seeds = Number(argument('--seeds', '2000'));
const from = Number(argument('--from', '1'));
const seconds = Number(argument('--seconds', 'Infinity'));
const counts = new Map<string, number>();
let failed = 0;

const secondsLeft = (): number => seconds - performance.now() / 1000;
const countOf = (what: string): number => counts.get(what) ?? 0;
const missingEvents = (): readonly string[] => EVENTS.filter((what) => countOf(what) === 0);

function play(scenario: string, first: number, count: number, secondsMax: number): Promise<void> {
  const main = fileURLToPath(new URL('main.ts', import.meta.url));
  const options = ['--scenario', scenario, '--from', first, '--seeds', count, '--seconds', secondsMax].map(String);
  const child: ChildProcess = spawn(process.execPath, [...NODE_OPTIONS, main, ...options], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  createInterface({ input: child.stdout! }).on('line', (line) => {
    const [, number, what] = /^ *(\d+) {2}(\S.*)$/.exec(line) ?? [];
    if (what !== undefined) counts.set(what, (counts.get(what) ?? 0) + Number(number));
    else console.log(line);
    if (/^\w+ seed \d+: /.test(line)) failed++;
  });
  return new Promise((resolve) => {
    child.on('close', (code) => {
      if (code !== 0 && code !== 1) failed++; // it did not finish
      resolve();
    });
  });
}

/** Each scenario gets an equal share of the remaining time, because its last life may end long after that share. */
async function playRare(first: number, count: number): Promise<void> {
  for (const [index, scenario] of RARE_SCENARIOS.entries()) {
    await play(scenario, first, count, secondsLeft() / (RARE_SCENARIOS.length - index));
  }
}

async function playWaits(first: number): Promise<void> {
  await play('limits', first, LIMIT_NAMES.length, secondsLeft());
  await play('waits', first, Math.max(HABIT_NAMES.length, Math.ceil(seeds / 4)), secondsLeft());
}

const rare = Math.ceil(seeds / RARE_ONE_IN);
const parts = availableParallelism();
const share = Math.ceil((seeds - rare * RARE_SCENARIOS.length) / parts);
for (let round = 0; round < ROUNDS_MAX && failed === 0 && secondsLeft() > 0 && missingEvents().length > 0; round++) {
  const first = from + round * seeds;
  await Promise.all([
    ...Array.from({ length: parts }, (_, i) => play('brokers', first + i * share, share, secondsLeft())),
    playRare(first, rare),
    playWaits(first),
  ]);
}

for (const [what, count] of [...counts].sort()) if (!what.startsWith('said: ')) console.log(`${count}  ${what}`);
const missing = missingEvents();
for (const what of missing) console.log(`in ${countOf('life')} lives there was no '${what}'`);
const isSheltered = countOf('of it through a fault') * 2 < countOf('confirmed and checked');
if (isSheltered) console.log('less than half of what was confirmed went through a fault');
failed += missing.length + Number(isSheltered);
console.log(`${Math.max(0, countOf('life') - failed)} passed, ${failed} failed`);
process.exitCode = failed === 0 ? 0 : 1;
