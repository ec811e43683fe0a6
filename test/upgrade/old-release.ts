/**
 * The releases from which a cluster is upgraded. Each is taken from the git history of this checkout, and is installed
 * and built in its own folder.
 */
import { execFileSync } from 'node:child_process';
import { readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { repositoryRoot } from '../support/repository-root.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';

const RELEASES = {
  /** The first release. Every later one must be compatible with its data and its clusters. */
  first: { commit: '7f12e0a78e', variable: 'WARREN_UPGRADE_FROM' },
  /** The last one with feature level 2, which has no MQTT. */
  level2: { commit: '404f7f36f5', variable: 'WARREN_UPGRADE_FROM_LEVEL_2' },
  /** A release with feature level 3, which has no plugins of third parties. */
  level3: { commit: '110df8bdad', variable: 'WARREN_UPGRADE_FROM_LEVEL_3' },
  /** The last one with feature level 4, which has no tasks. */
  level4: { commit: 'b0ab9bc52f', variable: 'WARREN_UPGRADE_FROM_LEVEL_4' },
  /** The last one with feature level 5, which has no AMQP 1.0. */
  level5: { commit: '3db8cfb156', variable: 'WARREN_UPGRADE_FROM_LEVEL_5' },
  /** The last one with feature level 6, which has no journal. */
  level6: { commit: '06d9fb851e', variable: 'WARREN_UPGRADE_FROM_LEVEL_6' },
  /** The last one with feature level 7, which imports shovels and federation without effect. */
  level7: { commit: '3c36393c59', variable: 'WARREN_UPGRADE_FROM_LEVEL_7' },
  /** The last one with feature level 8, in which a slow or full node stays in the in-sync sets. */
  level8: { commit: '91def86759', variable: 'WARREN_UPGRADE_FROM_LEVEL_8' },
  /** 0.12.0, which does not mirror queues that are not durable. */
  level12: { commit: '0b181709cc', variable: 'WARREN_UPGRADE_FROM_LEVEL_12' },
};

export type Release = keyof typeof RELEASES;

export const PREVIOUS_RELEASE: Release = 'level12';

/** The programs that were built. */
const programs = new Map<string, string>();

/** Returns `bin/warren` of the release. Its environment variable can name a checkout that is already built. */
export function oldRelease(name: Release): string {
  const { commit, variable } = RELEASES[name];
  const given = process.env[variable] ?? '';
  if (given !== '') return join(given, 'bin/warren');
  const built = programs.get(name);
  if (built !== undefined) return built;
  const folder = temporaryFolder('old-release');
  const archive = join(folder, 'old.tar');
  try {
    run(repositoryRoot, 'git', 'archive', '--output', archive, commit, ':!test', ':!bench');
  } catch (cause) {
    const remedy = 'in a shallow clone `git fetch --unshallow` gets it';
    throw new Error(`commit ${commit}, to upgrade from, is not in the history of ${repositoryRoot}: ${remedy}`, {
      cause,
    });
  }
  run(folder, 'tar', '-xf', archive);
  if (hasOurPackages(folder)) symlinkSync(join(repositoryRoot, 'node_modules'), join(folder, 'node_modules'));
  else run(folder, 'npm', 'ci', '--no-audit', '--no-fund', '--prefer-offline');
  skipTypeCheck(join(folder, 'tsconfig.json'));
  run(folder, process.execPath, 'deploy/build.mjs'); // every release has this path
  programs.set(name, join(folder, 'bin/warren'));
  return join(folder, 'bin/warren');
}

/**
 * Returns whether this checkout has every package that the release needs, in the same version. `level` is among our
 * devDependencies only for this purpose.
 */
function hasOurPackages(folder: string): boolean {
  const packagesOf = (root: string): Record<string, { readonly version: string }> =>
    JSON.parse(readFileSync(join(root, 'package-lock.json'), 'utf8')).packages;
  const ours = packagesOf(repositoryRoot);
  return Object.entries(packagesOf(folder)).every(
    ([path, { version }]) => path === '' || ours[path]?.version === version,
  );
}

/** The check takes most of the time of a build, and does not change its output. */
function skipTypeCheck(file: string): void {
  const project = JSON.parse(readFileSync(file, 'utf8'));
  writeFileSync(file, JSON.stringify({ ...project, compilerOptions: { ...project.compilerOptions, noCheck: true } }));
}

/** @throws Error with the program's output if its exit code is not 0 */
function run(folder: string, program: string, ...words: readonly string[]): void {
  execFileSync(program, words, { cwd: folder, stdio: 'pipe' });
}
