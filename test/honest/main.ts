/**
 * Plays seeded honest installations on the checkout, and compares it with the previous release. `--help` lists the
 * options, and docs/internals/hacking.md explains the method. The last line has the totals.
 */
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { repositoryRoot } from '../support/repository-root.ts';
import { oldRelease, PREVIOUS_RELEASE, type Release } from '../upgrade/old-release.ts';
import { type Installation, installationOf } from './installation.ts';
import { INTENDED_DIFFERENCES } from './intended.ts';
import { type Complaint, type Finding, isFailure, isVacuous, judge } from './judgement.ts';
import { Nodes, nameOfShape } from './nodes.ts';
import { clear, play } from './play.ts';
import { describe } from './words.ts';

const HELP = `node test/honest/main.ts [OPTION...]

  --seeds LIST        seeds and ranges, such as 7,20-29. The default is 1-300
  --seconds N         begins no further seed after this time
  --previous RELEASE  a release such as level20, or the folder of a built checkout. The default is ${PREVIOUS_RELEASE}
  --checkout RELEASE  the same, for the release that is judged. The default is this checkout
  --parallel N        the seeds that are played at a time. The default is 2
  --strict            also fails a seed with an application that neither release serves
  --describe          prints the installations in words, and plays nothing
  --log               prints the warnings of the nodes after each play with a complaint`;

/** The time without progress that starves an application in a first play, and in those that decide. */
const FIRST_PATIENCE_MS = 2000;
const FULL_PATIENCE_MS = 8000;
/** This many seeds are sorted by their nodes, so that most of them find these running. */
const BLOCK_SEEDS = 150;
const HEAP_FLAGS = ['--initial-old-space-size=1000', '--min-semi-space-size=32'];

const { values: options } = parseArgs({
  options: {
    seeds: { type: 'string', default: '1-300' },
    seconds: { type: 'string' },
    previous: { type: 'string', default: PREVIOUS_RELEASE },
    checkout: { type: 'string', default: repositoryRoot },
    parallel: { type: 'string', default: '2' },
    strict: { type: 'boolean', default: false },
    describe: { type: 'boolean', default: false },
    log: { type: 'boolean', default: false },
    help: { type: 'boolean', default: false },
  },
});

/** Plays one seed after the other. It keeps the nodes of the checkout for as long as they serve everything. */
class Lane {
  private nodes: Nodes | null = null;

  judge(installation: Installation): Promise<Finding[]> {
    const plays = {
      checkout: () => this.playOnUsedNodes(installation),
      checkoutAgain: () => playOnNewNodes(installation, options.checkout),
      previous: () => playOnNewNodes(installation, options.previous),
    };
    return judge(installation, plays, INTENDED_DIFFERENCES);
  }

  async stop(): Promise<void> {
    await this.nodes?.stop();
    this.nodes = null;
  }

  private async playOnUsedNodes(installation: Installation): Promise<Complaint[]> {
    if (this.nodes !== null && nameOfShape(this.nodes.shape) !== nameOfShape(installation)) await this.stop();
    this.nodes ??= await Nodes.start(programOf(options.checkout), installation);
    const complaints = await playAndLog(installation, this.nodes, FIRST_PATIENCE_MS);
    if (complaints.length > 0) await this.stop();
    else await clear(installation, this.nodes);
    return complaints;
  }
}

async function playOnNewNodes(installation: Installation, release: string): Promise<Complaint[]> {
  const nodes = await Nodes.start(programOf(release), installation);
  return playAndLog(installation, nodes, FULL_PATIENCE_MS).finally(() => nodes.stop());
}

async function playAndLog(installation: Installation, nodes: Nodes, patienceMs: number): Promise<Complaint[]> {
  const complaints = await play(installation, nodes, patienceMs);
  if (options.log && complaints.length > 0) console.log(nodes.log);
  return complaints;
}

/** A release from the git history is built when it is first needed. */
function programOf(release: string): string {
  return isLevel(release) ? oldRelease(release) : join(resolve(release), 'bin/warren');
}

function isLevel(release: string): release is Release {
  return /^level\d+$/.test(release);
}

function refuse(text: string): never {
  console.error(`honest: ${text}`);
  process.exit(64);
}

function seedsOf(list: string): number[] {
  return list.split(',').flatMap((range) => {
    const [, first, last = first] = /^(\d+)(?:-(\d+))?$/.exec(range) ?? [];
    const length = Number(last) - Number(first) + 1;
    if (!(length > 0)) refuse(`--seeds has '${range}', expected a seed or a range such as 1-300`);
    return Array.from({ length }, (_, i) => Number(first) + i);
  });
}

function positive(name: string, text: string): number {
  return Number(text) > 0 ? Number(text) : refuse(`--${name} is '${text}', expected a positive number`);
}

function* inOrderOfPlay(seeds: readonly number[]): Generator<Installation> {
  for (let start = 0; start < seeds.length; start += BLOCK_SEEDS) {
    const block = seeds.slice(start, start + BLOCK_SEEDS).map(installationOf);
    for (const group of Map.groupBy(block, nameOfShape).values()) yield* group;
  }
}

async function run(seeds: readonly number[]): Promise<void> {
  for (const release of [options.previous, options.checkout]) {
    if (!isLevel(release) && !existsSync(join(release, 'dist/lib'))) refuse(`${release} is no built checkout`);
  }
  const endMs = 1000 * positive('seconds', options.seconds ?? 'Infinity');
  const lanes = Array.from({ length: Math.ceil(positive('parallel', options.parallel)) }, () => new Lane());
  const installations = inOrderOfPlay(seeds);
  const all: Finding[] = [];
  const failed: number[] = [];
  let passedCount = 0;
  let applicationCount = 0;

  const playOne = async (lane: Lane, installation: Installation): Promise<void> => {
    const { seed } = installation;
    const startMs = performance.now();
    const findings = await lane.judge(installation);
    all.push(...findings);
    applicationCount += installation.applications.length;
    const hasFailed = findings.some((finding) => isFailure(finding, options.strict));
    if (hasFailed) failed.push(seed);
    else passedCount++;
    const seconds = ((performance.now() - startMs) / 1000).toFixed(1);
    console.log(`${hasFailed ? 'FAIL' : 'ok'} seed ${seed}, ${nameOfShape(installation)}, ${seconds} s`);
    for (const { verdict, application, kind, text, note } of findings) {
      console.log(`  ${verdict}: ${application} is ${kind}: ${text}${note && `\n    ${note}`}`);
    }
  };
  await Promise.all(
    lanes.map(async (lane) => {
      for (let next = installations.next(); !next.done && performance.now() < endMs; next = installations.next()) {
        await playOne(lane, next.value).catch(async (error) => {
          // A fault: the nodes did not start, or did not delete a vhost.
          failed.push(next.value.seed);
          console.log(`FAIL seed ${next.value.seed}: ${error}`);
          await lane.stop();
        });
      }
      await lane.stop();
    }),
  );

  const verdicts = Map.groupBy(all, ({ verdict }) => verdict).entries();
  const counts = verdicts.map(([verdict, { length }]) => `, ${length} ${verdict}`).toArray();
  console.log(`${applicationCount} applications${counts.join('')}, in ${Math.round(performance.now() / 1000)} s`);
  if (failed.length > 0) console.log(`See what failed with: --describe --seeds ${failed.toSorted((a, b) => a - b)}`);
  const isEmpty = isVacuous(all, applicationCount);
  if (isEmpty) console.log('FAIL: so many applications are not served that the comparison says too little');
  const failedCount = failed.length + Number(isEmpty);
  console.log(`${passedCount} passed, ${failedCount} failed`);
  process.exit(failedCount === 0 && passedCount > 0 ? 0 : 1);
}

// With a small heap, each few large bodies cause a full collection, which costs a third of the clients' time.
if (!process.execArgv.includes(HEAP_FLAGS[0]!)) {
  process.execve?.(process.execPath, [process.execPath, ...HEAP_FLAGS, ...process.execArgv, ...process.argv.slice(1)]);
}
// The nodes end with this process.
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1));
if (options.help) console.log(HELP);
else if (options.describe) for (const seed of seedsOf(options.seeds)) console.log(describe(installationOf(seed)));
else await run(seedsOf(options.seeds));
