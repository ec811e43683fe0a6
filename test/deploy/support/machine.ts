/**
 * A temporary machine based on this one: the same programs, but its own files. Tests can change a whole
 * system with the commands of a container image or a Debian package, without any effect on this machine.
 *
 * Method: namespaces for mounts and processes, overlays over /usr, /etc and /var, and a chroot. Needs Linux
 * and root. Changed files stay in `folder` between two runs. Processes end with their run.
 */
import { execFileSync } from 'node:child_process';
import { chmodSync, lstatSync, mkdirSync, readlinkSync, rmSync, statfsSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { temporaryFolder } from '../../support/temporary-folder.ts';

const overlaid = ['usr', 'etc', 'var'] as const;
const links = ['bin', 'sbin', 'lib', 'lib64'];
const plain = ['dev', 'proc', 'tmp', 'run'];
const runTimeoutMs = 240_000;
const programs = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin';
/** Source: statfs(2). */
const overlayType = 0x794c7630;

let parentFolder: string | null = null;
let machineCount = 0;

export interface RunOptions {
  /** Maps paths in the machine to folders of this machine. */
  readonly mounts?: Readonly<Record<string, string>>;
  /** Environment variables besides PATH. No others are inherited. */
  readonly environment?: Readonly<Record<string, string>>;
  readonly folder?: string;
  /**
   * User and group id, without any privileges and without a way to get them. Null runs as root with all
   * privileges.
   */
  readonly user?: number | null;
  /** True makes everything read-only except the mounts. */
  readonly isReadOnly?: boolean;
}

/** A test or a program that runs clean-up functions when it ends. */
export interface Owner {
  after(cleanUp: () => void): void;
}

/** A command line that must be started with exactly this environment. */
export interface Start {
  readonly words: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
}

export class Machine {
  private readonly folder: string;
  private readonly image: Machine | null;

  /** @param image the new machine starts with the files of this machine, which stays unchanged */
  constructor(context: Owner, image: Machine | null = null) {
    this.image = image;
    parentFolder ??= folderForLayers();
    this.folder = join(parentFolder, String(++machineCount));
    for (const name of overlaid) {
      for (const part of ['new', 'work']) mkdirSync(join(this.folder, name, part), { recursive: true });
    }
    for (const name of [...overlaid, ...plain]) mkdirSync(this.path(name), { recursive: true });
    chmodSync(this.path('tmp'), 0o1777);
    for (const name of links) {
      const isLink = lstatSync(`/${name}`, { throwIfNoEntry: false })?.isSymbolicLink() === true;
      if (isLink) symlinkSync(readlinkSync(`/${name}`), this.path(name));
    }
    context.after(() => rmSync(this.folder, { recursive: true, force: true }));
  }

  /** Returns false if a machine can be created here, otherwise the reason why not. */
  static isImpossible(): string | false {
    if (process.platform !== 'linux' || process.getuid?.() !== 0) return 'needs Linux and root';
    const cleanUps: (() => void)[] = [];
    try {
      new Machine({ after: (cleanUp) => cleanUps.push(cleanUp) }).run('true');
      return false;
    } catch (error) {
      // expected in a container without privileges
      return `needs namespaces and overlays: ${error instanceof Error ? error.message : String(error)}`;
    } finally {
      for (const cleanUp of cleanUps) cleanUp();
    }
  }

  /**
   * Runs a shell script in the machine and returns its output.
   * @throws Error with the output if the exit code is not 0
   */
  run(script: string, options: RunOptions = {}): string {
    const { words, environment } = this.start(script, options);
    return execFileSync(words[0]!, words.slice(1), {
      encoding: 'utf8',
      env: environment,
      timeout: runTimeoutMs,
      killSignal: 'SIGKILL',
      stdio: ['ignore', 'pipe', 'pipe'],
    });
  }

  /**
   * Returns the command that runs a shell script in the machine. Its first child is process 1 of the machine;
   * when that process ends, all others end, too.
   */
  start(script: string, options: RunOptions = {}): Start {
    const { environment = {}, folder = '/', user = null } = options;
    const entering = [
      'unshare',
      '--mount',
      '--pid',
      '--fork',
      '--kill-child',
      'sh',
      '-euc',
      this.entering(options),
      'sh',
    ];
    return {
      words: [...entering, ...Machine.becoming(user), 'sh', '-euc', `cd '${folder}'\n${script}`],
      environment: { PATH: programs, ...environment },
    };
  }

  /** Returns the command prefix that gives a program the privileges of `RunOptions.user`. */
  static becoming(user: number | null): readonly string[] {
    const limits = ['--clear-groups', '--no-new-privs', '--bounding-set=-all', '--inh-caps=-all'];
    return user === null ? [] : ['setpriv', `--reuid=${user}`, `--regid=${user}`, ...limits];
  }

  /** Returns a script that prepares the machine and then runs its arguments there. */
  private entering({ mounts = {}, isReadOnly = false }: RunOptions): string {
    const root = this.path('');
    const lines = [`mount --bind '${root}' '${root}'`];
    for (const name of overlaid) {
      const layers = `lowerdir=${this.layersBelow(name)},upperdir=${this.folder}/${name}/new,workdir=${this.folder}/${name}/work`;
      lines.push(`mount -t overlay overlay -o '${layers}' '${root}/${name}'`);
    }
    lines.push(`mount --rbind /dev '${root}/dev'`, `mount -t proc proc '${root}/proc'`);
    for (const [inside, outside] of Object.entries(mounts)) {
      lines.push(`mkdir -p '${root}${inside}'`, `mount --bind '${outside}' '${root}${inside}'`);
    }
    if (isReadOnly) {
      lines.push(`mount -o remount,bind,ro '${root}'`);
      for (const name of overlaid) lines.push(`mount -o remount,bind,ro '${root}/${name}'`);
    }
    return [...lines, `exec chroot '${root}' "$@"`].join('\n');
  }

  private layersBelow(name: string): string {
    return this.image === null ? `/${name}` : `${this.image.folder}/${name}/new:${this.image.layersBelow(name)}`;
  }

  private path(name: string): string {
    return join(this.folder, 'root', name);
  }
}

/** The changed files of an overlay cannot be on another overlay, such as the root of a container. They are in memory there. */
function folderForLayers(): string {
  const folder = temporaryFolder('machines');
  if (statfsSync(folder).type === overlayType) {
    execFileSync('mount', ['-t', 'tmpfs', 'tmpfs', folder], { stdio: 'pipe' });
    process.prependOnceListener('exit', () => execFileSync('umount', ['--lazy', folder]));
  }
  chmodSync(folder, 0o755);
  return folder;
}
