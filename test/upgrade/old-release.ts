/**
 * The releases from which a cluster is upgraded. Each is taken from the git history of this checkout, and is installed
 * and built in its own folder.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { OLDEST_LEVEL } from '../../cluster/metadata/features.ts';
import { RELEASES } from '../support/releases.ts';
import { repositoryRoot } from '../support/repository-root.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';

/** The last release with a feature level. A level has the number of its data format. */
export type Release = `level${number}`;

/** The last release. It may have all features of this checkout. */
export const PREVIOUS_RELEASE: Release = `level${RELEASES.at(-1)!.format}`;

/** The oldest release with which this checkout can share a cluster. */
export const OLDEST_LINKED_RELEASE: Release = `level${OLDEST_LEVEL}`;

/** The programs that were built. */
const programs = new Map<string, string>();

/** Returns `bin/warren` of the release. Its environment variable can name a checkout that is already built. */
export function oldRelease(name: Release): string {
  const release = RELEASES.findLast(({ format }) => name === `level${format}`);
  if (release === undefined) throw new Error(`deploy/releases.json has no release for ${name}`);
  const { commit, format } = release;
  const given = process.env[`WARREN_UPGRADE_FROM_LEVEL_${format}`] ?? '';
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
  const script = ['deploy/tooling/build.mjs', 'deploy/build.mjs'].find((path) => existsSync(join(folder, path)));
  run(folder, process.execPath, script!);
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
