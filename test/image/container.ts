/**
 * A container of the image that `.ci/image` has built. buildah runs its commands with the user, the environment and the
 * working directory of the image.
 *
 * buildah is no container engine, so this file adds the rest: the entry point, namespaces for processes and the network,
 * and read-only folders. Changed files stay between two commands.
 */
import assert from 'node:assert/strict';
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { chmodSync, chownSync } from 'node:fs';
import { join } from 'node:path';
import type { Owner } from '../deploy/support/machine.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';

export const IMAGE = process.env['WARREN_IMAGE'] ?? assert.fail('there is no image: run these tests with .ci/image');
const RUN_MS_MAX = 240_000;
const OWN_NETWORK = ['unshare', '--net', 'sh', '-euc', 'ip link set lo up; exec "$@"', 'sh'];
/** All processes of a command end when `unshare` does. */
const OWN_PROCESSES = ['unshare', '--pid', '--fork', '--kill-child', '--mount-proc'];
/** buildah cannot make the root read-only. Only these folders contain places to which an ordinary user may write. */
const WRITABLE_FOLDERS = ['/etc/rabbitmq', '/home', '/run/lock', '/tmp', '/var'];

export interface RunOptions {
  /** Maps paths in the container to folders of this machine. */
  readonly mounts?: Readonly<Record<string, string>>;
  readonly environment?: Readonly<Record<string, string>>;
  /** Replaces the user of the image. A number is also the group; a text is the value of `--user`. */
  readonly user?: number | string;
  readonly hostName?: string;
  /** Replaces the working directory of the image. */
  readonly folder?: string;
  /** The words that run a program in a network namespace. By default, the command gets one with only a loopback interface. */
  readonly network?: readonly string[];
  /** Like `--read-only --cap-drop ALL` of Docker. */
  readonly isRestricted?: boolean;
}

/** A part of an image's configuration. */
interface Configuration {
  readonly Entrypoint: readonly string[];
  readonly Cmd?: readonly string[] | null;
  readonly Volumes: object;
}

export function buildah(...words: readonly string[]): string {
  return execFileSync('buildah', words, { encoding: 'utf8', stdio: 'pipe' }).trim();
}

export function volumeOf(user: number): string {
  const folder = temporaryFolder('volume');
  chownSync(folder, user, user);
  chmodSync(folder, 0o755);
  return folder;
}

export class Container {
  /** The root folder of the container on this machine. */
  readonly root: string;
  /** What an engine starts if it gets no arguments. */
  readonly defaultCommand: readonly string[];
  readonly volumes: readonly string[];
  private readonly entrypoint: readonly string[];
  private readonly name: string;

  constructor(context: Owner, image = IMAGE) {
    this.name = buildah('from', '--pull-never', image);
    context.after(() => buildah('rm', this.name));
    this.root = buildah('mount', this.name);
    const { Entrypoint, Cmd, Volumes }: Configuration = JSON.parse(buildah('inspect', this.name)).Docker.config;
    this.volumes = Object.keys(Volumes);
    // Otherwise, buildah's own volume may hide the folder that a test mounts in its place.
    for (const path of this.volumes) buildah('config', `--volume=${path}-`, this.name);
    this.entrypoint = Entrypoint;
    this.defaultCommand = [...Entrypoint, ...(Cmd ?? [])];
  }

  /**
   * Runs a program and returns its output, like `docker exec`.
   * @throws Error with the output if the exit code is not 0
   */
  execute(command: readonly string[], options: RunOptions = {}): string {
    const [program, ...words] = this.wordsOf(command, options);
    return execFileSync(program!, words, {
      encoding: 'utf8',
      timeout: RUN_MS_MAX,
      killSignal: 'SIGKILL',
      stdio: ['ignore', 'pipe', 'pipe'],
    });
  }

  run(script: string, options: RunOptions = {}): string {
    return this.execute(['sh', '-euc', script], options);
  }

  /** Returns a folder with the files, the owner and the mode that the image has at `path`, like a new volume of Docker. */
  newVolume(path: string): string {
    const folder = temporaryFolder('volume');
    execFileSync('cp', ['-aT', join(this.root, path), folder]);
    return folder;
  }

  /** Starts the entry point with these arguments, like `docker run`. SIGKILL for the result kills all its processes. */
  start(parameters: readonly string[], options: RunOptions, output: 'inherit' | 'pipe' = 'inherit'): ChildProcess {
    const [program, ...words] = this.wordsOf([...this.entrypoint, ...parameters], options);
    return spawn(program!, words, { stdio: ['ignore', output, output] });
  }

  private wordsOf(command: readonly string[], options: RunOptions): readonly string[] {
    const { mounts = {}, environment = {}, user, hostName = 'mq', network = OWN_NETWORK, isRestricted } = options;
    const readOnly = isRestricted ? WRITABLE_FOLDERS.filter((path) => !(path in mounts)) : [];
    const flags = [
      ...readOnly.map((path) => `--volume=${join(this.root, path)}:${path}:ro`),
      `--hostname=${hostName}`,
      ...Object.entries(mounts).map(([inside, outside]) => `--volume=${outside}:${inside}`),
      ...Object.entries(environment).map(([name, value]) => `--env=${name}=${value}`),
      ...(user === undefined ? [] : [`--user=${typeof user === 'number' ? `${user}:${user}` : user}`]),
      ...(options.folder === undefined ? [] : [`--workingdir=${options.folder}`]),
      ...(isRestricted ? ['--cap-drop=ALL'] : []),
    ];
    return [...network, ...OWN_PROCESSES, 'buildah', 'run', ...flags, this.name, '--', ...command];
  }
}
