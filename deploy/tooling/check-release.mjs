// Checks that the checkout in the working directory can be released, for `.ci/release`. Prints every problem.
//
// The version in package.json is the reference. A snapshot needs only the same version in all files, and a section in
// the changelog.
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { readOptions } from './options.mjs';

const usage = `node deploy/tooling/check-release.mjs [--snapshot] [--tag NAME]
Checks the version and the changelog of the checkout in the working directory.`;
const { snapshot, tag } = readOptions(usage, { snapshot: { type: 'boolean' }, tag: { type: 'string' } });

const read = (path) => readFileSync(path, 'utf8');
const git = (...words) => execFileSync('git', words, { encoding: 'utf8' }).split('\n').filter(Boolean);
const { version } = JSON.parse(read('package.json'));
const [section, previousSection] = [...read('CHANGELOG.md').matchAll(/^## (\S+)(?: - (.*))?/gm)];

const problems = [...versionProblems(), ...(snapshot ? [] : releaseProblems())];
for (const problem of problems) console.error(`release: ${problem}`);
process.exitCode = problems.length === 0 ? 0 : 1;

function* versionProblems() {
  if (!/^\d+\.\d+\.\d+(-[a-z]+\.\d+)?$/.test(version)) {
    yield `package.json has version ${version}, expected one such as 1.2.3 or 1.2.3-rc.1`;
    return;
  }
  for (const [place, found] of versions()) {
    if (found !== version) yield `${place} has version ${found ?? 'none'}, expected ${version} as in package.json`;
  }
  if (tag !== undefined && tag !== `v${version}`) yield `the tag is ${tag}, expected v${version}`;
}

/** Yields each place that names the current version, and the version that it has. */
function* versions() {
  const lock = JSON.parse(read('package-lock.json'));
  yield ['package-lock.json', lock.version];
  yield ['the root package of package-lock.json', lock.packages[''].version];
  const chart = read('deploy/helm/Chart.yaml');
  yield ['deploy/helm/Chart.yaml', /^version: (.*)/m.exec(chart)?.[1]];
  yield ['appVersion of deploy/helm/Chart.yaml', /^appVersion: (.*)/m.exec(chart)?.[1]];
  yield ['the first section of CHANGELOG.md', section?.[1]];
  // Names of the image, the Debian package, the tarball and the chart. Debian writes 1.2.3~rc.1.
  const names = /\bwarren(?:[:_-]|-mq-)(\d+\.\d+\.\d+(?:[-~][a-z]+\.\d+)?)/g;
  for (const path of git('ls-files', 'README.md', 'docs/*.md', 'deploy', 'examples')) {
    for (const [name, found] of read(path).matchAll(names)) yield [`${name} in ${path}`, found.replace('~', '-')];
  }
}

function* releaseProblems() {
  const date = section?.[2] ?? '';
  if (new Date(date).toJSON()?.slice(0, 10) !== date) {
    yield `CHANGELOG.md has "${section?.[0] ?? ''}", expected "## ${version} - YYYY-MM-DD". --snapshot builds without a date`;
  }
  const released = JSON.parse(read('deploy/releases.json')).map((release) => release.version);
  if (released.includes(version)) yield `${version} is already in deploy/releases.json: raise the version`;
  if (previousSection !== undefined && !released.includes(previousSection[1])) {
    yield `deploy/releases.json lacks the previous release, ${previousSection[1]}`;
  }
  const changed = git('status', '--porcelain').map((line) => line.slice(3));
  if (changed.length > 0) yield `these files are not committed: ${changed.join(', ')}`;
}
