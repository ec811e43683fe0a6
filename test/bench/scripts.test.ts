/** Every script in bench/ runs with about a second of load, on Warren only, and prints a result. The figures are not judged. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { repositoryRoot } from '../support/repository-root.ts';

const once = '--rounds 1 --seconds 1';
const warren = `--brokers warren --warmup 0 ${once}`;
const rate = /\| [1-9][\d,.]*\/s \|/;

const runs: Readonly<Record<string, readonly [words: string, result: RegExp]>> = {
  'amqp10.mjs': [`--only C ${warren}`, rate],
  'standby.mjs': ['--only lag,takeover --seconds 1 --megabytes 5', /takeover of (\d+) of \1 messages/],
  'backup.mjs': ['--megabytes 5', /\| restore \| [\d.]*[1-9]/],
  'capacity.mjs': [`--nodes 3 --warmup 0 ${once}`, rate],
  'chart.mjs': ['--print', /<\/svg>/],
  'compare.mjs': [`--against . --only C --starts 1 --warmup 0 ${once}`, /\| [+-][\d.]+ % \|/],
  'crowds.mjs': ['--only storm,restart --keys ecdsa --scales 0.01 --brokers warren', /restart: arrivals \| [1-9]/],
  'everyday.mjs': [`--only W1 ${warren}`, rate],
  'failover.mjs': ['--only killed --rounds 1 --brokers warren', /another node \| [1-9]/],
  'fair-queues.mjs': ['--only wait --import 100 --seconds 1', /is killed \| [\d.,]+ ms/],
  'features.mjs': ['--brokers warren --scale 0.01 --warmup 0 --seconds 0.4', /queues: export \| [\d.]*[1-9]/],
  'fleet-logins.mjs': ['--only passwords --devices 2', /passwords: time \| [\d.]*[1-9]/],
  'fleet.mjs': ['--only backup --scale 0.01 --idle', /load: file \| [\d.]*[1-9]/],
  'job-platform.mjs': ['--only schedule --backlog 1000 --seconds 0.2 --rest 1', /ordinary jobs \| \d+ ms/],
  'light.mjs': [`--only quiet --rest 1 --brokers warren ${once}`, /RSS of the nodes at its end \| [1-9]/],
  'links.mjs': ['--rtt 2 --megabytes 1', /dialer to listener, MB\/s \| [\d.]*[1-9]/],
  'micro/amqp10-messages.ts': ['0.01', /read with changing heads +[1-9]\d* ns/],
  'micro/backlog.ts': ['10000', /each byte is written [1-9]/],
  'micro/stream-store.ts': ['20', /replay +[1-9]/],
  'mqtt.mjs': [`--on node --only ^qos1.1-to-1.64B$ ${warren}`, rate],
  'plugins/delayed.mjs': ['--count 5000 --samples 1', /median, p99 \| -?[\d.]+ ms/],
  'requests.mjs': ['--brokers warren --rounds 1 --count 5 --warmup 0 --sync-ms 1', /confirm: median \| [1-9]/],
  'scale.mjs': ['--only queues --up-to 1 --seconds 1', /\| 1 \| [1-9]/],
  'sick-node.mjs': ['--only follower --settle 0.1 --seconds 1 --brokers warren', /follower.* \| [\d.]+ \([\d.,]+\)/],
  'sizes.mjs': [`--only 16k-one ${warren}`, /\| [\d.,]*[1-9][\d.,]* MB\/s \|/],
  'soak.mjs': ['--minutes 0.02 --rate 0.2 --protocols', /passed.*lost 0, duplicated 0.*Published [1-9].*no findings/s],
  'start.mjs': ['1', /serving +median +[1-9]/],
  'steps.mjs': ['--only ^fanout --scale 0.01 --once', /100 small messages \| - \| \d+ \| [1-9]/],
  'stomp.mjs': [`--only ^persistent ${warren}`, rate],
  'streams.mjs': [`--only large ${warren}`, rate],
  'table.mjs': [`--only C --brokers warren ${once}`, /\*\*C\*\* .*\| [1-9]/],
  'work-queues.mjs': ['--only retries --retries 1000 --failures 1000', /lateness: median, p99 \| -?[\d.,]+ ms/],
};

test('every script has a run', () => {
  const scripts = ['', 'micro/', 'plugins/']
    .flatMap((folder) => readdirSync(join(repositoryRoot, 'bench', folder)).map((name) => folder + name))
    .filter((path) => /\.(mjs|ts)$/.test(path) && path !== 'micro/usage.ts');
  assert.deepEqual(scripts.sort(), Object.keys(runs));
});

const skip = process.platform !== 'linux' && 'the benchmarks need Linux and a C compiler';
for (const [script, [words, result]] of Object.entries(runs)) {
  test(`bench/${script} prints a result`, { skip }, async () => {
    const path = `bench/${script}`;
    const options = { cwd: repositoryRoot, timeout: 120_000 };
    // Rejects unless the exit code is 0.
    const { stdout } = await promisify(execFile)(process.execPath, [path, ...words.split(' ')], options);
    assert.match(stdout, result);
  });
}
