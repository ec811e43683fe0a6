/**
 * Checks that a client of Warren is no worse off than one of RabbitMQ, after any event. `--help` lists the options.
 *
 * The same scenario (scenario.ts) runs on either broker, for each event (events.ts) with all queues (queues.ts).
 * RabbitMQ's outcomes are recorded in a file, and Warren's are compared with them (comparison.ts).
 */
import { spawn, spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { repositoryRoot } from '../support/repository-root.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';
import { compare } from './comparison.ts';
import { type Event, events } from './events.ts';
import { REFERENCE_VERSION } from './nodes.ts';
import { queuesMatching } from './queues.ts';
import { formatRecording, type Outcomes, parseRecording, type Recording, withRun } from './recording.ts';

const USAGE = `node dist/test/parity/main.js [options] [EVENT...]
Runs the events, or all of them, on Warren, and prints the cells in which it is worse than RabbitMQ. Needs root.
  --record        runs RabbitMQ instead, and replaces the recording of these events
  --runs N        of each event for --record (3)
  --merge         adds the runs of --record to those in the file
  --queues REGEX  checks only the queues with such a name
  --parallel N    clusters at a time (2)
  --checkout DIR  a built checkout of Warren to run instead of this one
  --keep DIR      leaves the logs of nodes and clients, and all outcomes, in this folder
Events: ${events.map(({ name }) => name).join(' ')}`;
const RECORDING_FILE = join(repositoryRoot, `test/parity/rabbitmq-${REFERENCE_VERSION}.txt`);
const RECORDING_HEADER = `# The outcomes of RabbitMQ ${REFERENCE_VERSION}, written by: node dist/test/parity/main.js --record
# Each value is the worst of all runs, and 0 if it is absent. ledger.ts explains the measures. Waits are in seconds.
# A queue is named COPIES@LEADER.LIFE.FEATURE.MESSAGES@PUBLISHER.CONSUMERS@NODE, as in queues.ts.
`;
const CLUSTER_MAIN = fileURLToPath(new URL('./cluster-main.js', import.meta.url));

const { values: options, positionals: names } = parseArgs({
  allowPositionals: true,
  options: {
    record: { type: 'boolean' },
    runs: { type: 'string', default: '3' },
    merge: { type: 'boolean' },
    queues: { type: 'string', default: '' },
    parallel: { type: 'string', default: '2' },
    checkout: { type: 'string', default: repositoryRoot },
    keep: { type: 'string' },
    help: { type: 'boolean' },
  },
});
const chosen = events.filter(({ name }) => names.length === 0 || names.includes(name));
const queuePattern = options.record ? '' : options.queues;
const queues = queuesMatching(queuePattern);
const [runCount, parallelCount] = [Number(options.runs), Number(options.parallel)];
if (options.help || chosen.length < names.length || queues.length === 0 || !(runCount >= 1 && parallelCount >= 1)) {
  console.log(USAGE);
  process.exit(options.help ? 0 : 64);
}
if (spawnSync('unshare', ['--net', 'ip', 'link']).status !== 0) {
  console.log('nothing is compared: network namespaces need Linux, root and iproute2');
  process.exit(options.record ? 1 : 0);
}

const logsFolder = resolve(options.keep ?? temporaryFolder('parity'));
const interruption = new AbortController();
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => interruption.abort());
const totals = { passed: 0, failed: 0 };
await (options.record ? record() : check());
console.log(`${totals.passed} passed, ${totals.failed} failed`);
process.exitCode = totals.failed === 0 && !interruption.signal.aborted ? 0 : 1;

/** Saves the file after each run, so an interrupted recording can be continued with `--merge`. */
async function record(): Promise<void> {
  const outdated = new Set(options.merge ? [] : chosen);
  await runAll(Array.from({ length: runCount }, () => chosen).flat(), 'rabbitmq', (event, outcomes) => {
    const recording = readRecording();
    const updated = withRun(outdated.delete(event) ? undefined : recording[event.name], outcomes);
    writeFileSync(RECORDING_FILE, `${RECORDING_HEADER}\n${formatRecording({ ...recording, [event.name]: updated })}`);
    console.log(`${event.name}: run ${updated.runs} is recorded`);
    totals.passed++;
  });
}

async function check(): Promise<void> {
  await runAll(chosen, resolve(options.checkout), (event, outcomes) => {
    const recorded = readRecording()[event.name]?.outcomes;
    let failedCount = 0;
    for (const queue of queues) {
      const rabbit = recorded?.[queue.name];
      if (rabbit === undefined) throw new Error(`${queue.name} is not recorded`);
      const excesses = compare({ event, queue }, outcomes[queue.name]!, rabbit);
      const texts = excesses.map(({ measure, warren, rabbit, difference }) =>
        [`${measure} ${warren} (RabbitMQ ${rabbit})`, ...(difference === null ? [] : ['on purpose'])].join(' '),
      );
      const isWorse = excesses.some(({ difference }) => difference === null);
      if (texts.length > 0)
        console.log(`${isWorse ? 'WORSE' : 'known'} ${event.name} ${queue.name}: ${texts.join(', ')}`);
      if (isWorse) failedCount++;
    }
    console.log(`${event.name}: worse in ${failedCount} of ${queues.length} cells`);
    totals.passed += queues.length - failedCount;
    totals.failed += failedCount;
  });
}

function readRecording(): Recording {
  return parseRecording(existsSync(RECORDING_FILE) ? readFileSync(RECORDING_FILE, 'utf8') : '');
}

async function runAll(
  runs: readonly Event[],
  broker: string,
  onOutcomes: (event: Event, outcomes: Outcomes) => void,
): Promise<void> {
  const waiting = [...runs];
  const work = async (): Promise<void> => {
    for (let event = waiting.shift(); event !== undefined && !interruption.signal.aborted; event = waiting.shift()) {
      try {
        onOutcomes(event, await runCluster(event, broker));
      } catch (error) {
        // The cluster has failed, or the recording does not fit. The other events still run.
        console.log(`FAILED ${event.name}: ${error}`);
        totals.failed++;
      }
    }
  };
  await Promise.all(Array.from({ length: parallelCount }, work));
}

async function runCluster(event: Event, broker: string): Promise<Outcomes> {
  const folder = join(logsFolder, `${event.name}-${randomBytes(3).toString('hex')}`);
  mkdirSync(folder, { recursive: true });
  // In a process group of its own, the cluster gets Ctrl-C only once, and can remove its namespaces.
  const child = spawn('unshare', ['--net', process.execPath, CLUSTER_MAIN, event.name, broker, folder, queuePattern], {
    stdio: ['ignore', 'inherit', 'inherit'],
    detached: true,
  });
  const stop = (): void => void child.kill('SIGTERM');
  interruption.signal.addEventListener('abort', stop);
  try {
    const [code, signal] = await once(child, 'exit');
    if (code !== 0) throw new Error(`its cluster ended with ${signal ?? code}; --keep leaves the logs`);
    return JSON.parse(readFileSync(join(folder, 'outcomes.json'), 'utf8'));
  } finally {
    interruption.signal.removeEventListener('abort', stop);
    if (options.keep === undefined) rmSync(folder, { recursive: true, force: true });
  }
}
