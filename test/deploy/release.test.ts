/** What `.ci/release` refuses to release. The checks run on small repositories, and nothing is built. */
import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { repositoryRoot } from '../support/repository-root.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';

const skip = !existsSync(join(repositoryRoot, '.git')) && 'needs git';
const FILES = {
  'package.json': '{"version":"1.2.0"}',
  'package-lock.json': '{"version":"1.2.0","packages":{"":{"version": "1.2.0"}}}',
  'CHANGELOG.md': '# Changelog\n\n## 1.2.0 - 2030-02-28\n\n### Added\n\n## 1.1.0 - 2030-01-01\n',
  'deploy/helm/Chart.yaml': 'version: 1.2.0\nappVersion: 1.2.0\n',
  'deploy/kubernetes/stateful-set.yaml': 'image: warren:1.2.0\n',
  'deploy/releases.json': '[{"version":"1.1.0"}]',
  'docs/operating/deployment.md': 'Since 1.1.0: apt install ./warren_1.2.0_amd64.deb\n',
};

/** Returns a repository with one commit. */
function repository(edit: (path: string, text: string) => string): string {
  const cwd = temporaryFolder('release');
  for (const [path, text] of Object.entries(FILES)) {
    mkdirSync(dirname(join(cwd, path)), { recursive: true });
    writeFileSync(join(cwd, path), edit(path, text));
  }
  const settings = ['user.name=test', 'user.email=test@warren.invalid', 'commit.gpgSign=false'];
  for (const words of [['init'], ['add', '.'], ['commit', '--message', 'test']])
    execFileSync('git', [...settings.flatMap((setting) => ['-c', setting]), ...words], { cwd, stdio: 'pipe' });
  return cwd;
}

/** Asserts that the check reports exactly one problem, which matches, or none. */
function check(cwd: string, words: readonly string[], problem: RegExp | null): void {
  const script = join(repositoryRoot, 'deploy/tooling/check-release.mjs');
  const { status, stderr } = spawnSync(process.execPath, [script, ...words], { cwd, encoding: 'utf8' });
  assert.match(stderr, problem === null ? /^$/ : new RegExp(`^release: .*${problem.source}.*\n$`));
  assert.equal(status, problem === null ? 0 : 1);
}

for (const [file, from, to, problem, isSnapshotAllowed] of [
  ['package-lock.json', ':"1.2.0"', ':"1.1.0"', /package-lock.json has version 1.1.0, expected 1.2.0/, false],
  ['package-lock.json', ': "1.2.0"', ': "1.1.0"', /root package of package-lock.json has version 1.1.0/, false],
  ['deploy/helm/Chart.yaml', 'version: 1.2.0', 'version: 1.1.0', /Chart.yaml has version 1.1.0/, false],
  ['deploy/helm/Chart.yaml', 'appVersion: 1.2.0', '', /appVersion .* has version none/, false],
  ['deploy/kubernetes/stateful-set.yaml', '1.2.0', '1.2.0-rc.1', /stateful-set.yaml has version 1.2.0-rc.1/, false],
  ['docs/operating/deployment.md', '1.2.0', '1.1.0', /warren_1.1.0 in docs\/operating\/deployment.md/, false],
  ['package.json', '1.2.0', '1.2', /version 1.2, expected one such as/, false],
  ['CHANGELOG.md', '1.2.0', '1.3.0', /first section of CHANGELOG.md has version 1.3.0/, false],
  ['CHANGELOG.md', '2030-02-28', 'unreleased', /"## 1.2.0 - unreleased", expected "## 1.2.0 - YYYY-MM-DD"/, true],
  ['CHANGELOG.md', ' - 2030-02-28', '', /"## 1.2.0", expected/, true],
  ['CHANGELOG.md', '02-28', '02-30', /"## 1.2.0 - 2030-02-30", expected/, true],
  ['deploy/releases.json', ']', ',{"version":"1.2.0"}]', /1.2.0 is already in deploy\/releases.json/, true],
  ['deploy/releases.json', '1.1.0', '1.0.0', /lacks the previous release, 1.1.0/, true],
] as const) {
  const refused = isSnapshotAllowed ? 'a release, but not a snapshot,' : 'every build';
  test(`${refused} is refused if ${file} has '${to}' instead of '${from}'`, { skip }, () => {
    const cwd = repository((path, text) => (path === file ? text.replace(from, to) : text));
    check(cwd, [], problem);
    check(cwd, ['--snapshot'], isSnapshotAllowed ? null : problem);
  });
}

for (const version of ['1.2.0', '1.2.0-rc.1']) {
  test(`${version} is released only under its own tag, and only if all files are committed`, { skip }, () => {
    const cwd = repository((_, text) => text.replaceAll('1.2.0', version).replace('-rc.1_', '~rc.1_'));
    check(cwd, ['--tag', `v${version}`], null);
    check(cwd, ['--tag', 'v1.3.0'], /the tag is v1.3.0, expected v1.2.0/);
    writeFileSync(join(cwd, 'docs/new.md'), '');
    check(cwd, [], /not committed: docs\/new.md/);
    check(cwd, ['--snapshot'], null);
  });
}

test('this checkout names the same version everywhere', { skip }, () => {
  check(repositoryRoot, ['--snapshot'], null);
});
