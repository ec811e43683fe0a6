/**
 * Goal: the generator of honest installations can be trusted. Method: its seeds and its judgement are checked without
 * processes. `.ci/run` plays a sample of the installations.
 */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { repositoryRoot } from '../support/repository-root.ts';
import { type Application, installationOf, isLasting, MB } from './installation.ts';
import { INTENDED_DIFFERENCES } from './intended.ts';
import { JobList } from './jobs.ts';
import { type Complaint, type Finding, isFailure, isVacuous, judge } from './judgement.ts';
import { Play } from './play.ts';
import { describe } from './words.ts';

const installations = Array.from({ length: 300 }, (_, i) => installationOf(i + 1));
const applications = installations.flatMap((installation) => installation.applications);

test('a seed always gives the same installation, and each seed another one', () => {
  for (const installation of installations) assert.deepEqual(installationOf(installation.seed), installation);
  const texts = installations.map((installation) => describe({ ...installation, seed: 0 }));
  assert.equal(new Set(texts).size, installations.length);
  assert.doesNotMatch(texts.join(), /undefined|NaN|false|\[object/);
});

test('half of the nodes have 512 MiB, some form a cluster, and bodies have up to 10 MB', () => {
  const small = installations.filter(({ memoryMebibytes }) => memoryMebibytes === 512);
  assert.ok(Math.abs(small.length - 150) < 25, `${small.length} of 300`);
  assert.ok(small.filter(({ nodeCount }) => nodeCount === 3).length >= 10);
  assert.equal(Math.max(...applications.map(({ jobs }) => jobs.bodyBytes)), 10 * MB);
});

test('within 300 seeds, every habit meets every value of the other habits', () => {
  const habits: Readonly<Record<string, (application: Application) => unknown>> = {
    rights: ({ access }) => access.rights,
    topics: ({ access }) => access.topics,
    declarations: ({ access }) => access.declaredBy,
    pace: ({ workers }) => workers.pace,
    acknowledgements: ({ workers }) => Math.min(workers.ackBatch, 2),
    protocol: ({ workers }) => workers.protocol,
    schedule: ({ jobs }) => jobs.scheduled,
    size: ({ jobs }) => jobs.bodyBytes > MB,
    link: ({ route }) => route.link !== null,
  };
  const countOf = (keyOf: (application: Application) => unknown) => new Set(applications.map(keyOf)).size;
  for (const [name, one] of Object.entries(habits)) {
    assert.ok(countOf(one) > 1, name);
    for (const [otherName, other] of Object.entries(habits).filter(([otherName]) => otherName > name)) {
      const pairCount = countOf((application) => `${one(application)} ${other(application)}`);
      assert.equal(pairCount, countOf(one) * countOf(other), `${name} and ${otherName}`);
    }
  }
});

test('each intended difference has a name of its own, and its row in the changelog', () => {
  const rows = readFileSync(join(repositoryRoot, 'CHANGELOG.md'), 'utf8').split('\n');
  assert.equal(new Set(INTENDED_DIFFERENCES.map(({ name }) => name)).size, INTENDED_DIFFERENCES.length);
  for (const { name, row } of INTENDED_DIFFERENCES) {
    assert.equal(rows.filter((line) => line.startsWith(`| ${row}`)).length, 1, `rows of ${name}`);
  }
});

test('a job that is retried is done only when it has returned, and a duplicate replaces no other job', () => {
  const [application] = applications as [Application];
  const jobs = new JobList({
    ...application,
    queues: { ...application.queues, count: 1 },
    jobs: { ...application.jobs, count: 3, scheduled: 'never' },
    failures: { every: 5, handling: 'retry-queue' },
  });
  assert.deepEqual(
    [0, 1, 1, 2, 0].map((index) => `${jobs.attempt('jobs', index)} ${jobs.isDone}`),
    ['reject false', 'acknowledge false', 'acknowledge false', 'acknowledge false', 'acknowledge true'],
  );
});

const installation = installations[0]!;
const [first, second] = installation.applications.map(({ name }) => name) as [string, string];
const starved = (application: string): Complaint => ({ application, kind: 'starved', text: '' });
const closed = (application: string): Complaint => ({ application, kind: 'closed', text: '' });
const differences = [{ name: 'closing', row: '', covers: ({ kind }: Complaint) => kind === 'closed' }];

// Each case has the complaints of exactly the plays that it needs: the checkout, the checkout again, the previous release.
for (const [title, plays, verdicts] of [
  ['serves everything', [[]], []],
  ['twice starves what was served', [[starved(first)], [starved(first)], []], ['worse']],
  ['starves it only once', [[starved(first)], []], ['unsteady']],
  ['starves another application next time', [[starved(first)], [starved(second)]], ['unsteady']],
  ['starves what was not served either', [[starved(first)], [starved(first)], [closed(first)]], ['unserved']],
  ['starves another one than before', [[starved(first)], [starved(first)], [starved(second)]], ['worse']],
  ['differs on purpose', [[closed(first)]], ['intended']],
  ['also differs by mistake', [[closed(first), starved(second)], [starved(second)], []], ['intended', 'worse']],
] satisfies [string, Complaint[][], string[]][]) {
  test(`a checkout that ${title} gets the verdicts [${verdicts}]`, async () => {
    const played: number[] = [];
    const playOf = (number: number) => async () => {
      played.push(number);
      return plays[number]!;
    };
    const all = { checkout: playOf(0), checkoutAgain: playOf(1), previous: playOf(2) };
    const findings = await judge(installation, all, differences);
    assert.deepEqual(
      findings.map(({ verdict }) => verdict),
      verdicts,
    );
    assert.deepEqual(played, [...plays.keys()]);
  });
}

test('applications that no release serves fail a strict run, and any run in which they are many', () => {
  const findings = (['worse', 'unserved', 'unsteady', 'intended'] as const).map(
    (verdict): Finding => ({ ...starved(first), verdict, note: '' }),
  );
  const failing = (isStrict: boolean) => findings.filter((one) => isFailure(one, isStrict)).map((one) => one.verdict);
  assert.deepEqual([failing(false), failing(true)], [['worse'], ['worse', 'unserved']]);
  const isVacuousWith = (count: number) => isVacuous(Array(count).fill(findings[1]), 1000);
  assert.deepEqual([isVacuousWith(50), isVacuousWith(150)], [false, true]);
});

for (const [title, msPerLook, progressPerLook, complaints] of [
  ['gets nothing while the probe is served is starved', 1, 0, ['starved']],
  ['gets nothing while the probe gets nothing either is not starved', 0, 0, []],
  ['is slow is not starved', 1, 1, []],
] as const) {
  test(`an application that ${title}`, async () => {
    const served = Promise.withResolvers<void>();
    const probe = { nowMs: 0, failure: null };
    const kinds: string[] = [];
    let looks = 0;
    const player = {
      application: applications.find((application) => !isLasting(application))!,
      get progress() {
        probe.nowMs += msPerLook;
        if (++looks === 10) served.resolve();
        return looks * progressPerLook;
      },
      complaint: null,
      complain: (kind: string) => kinds.push(kind),
      onError: assert.ifError,
      deploy: async () => {},
      start: async () => {},
      finish: () => served.promise,
      release() {},
    };
    await new Play([player], probe, 3).run();
    assert.deepEqual(kinds, complaints);
  });
}
