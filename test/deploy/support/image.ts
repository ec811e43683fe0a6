/**
 * Builds the image of a Dockerfile without a container engine. Each stage is a temporary machine on which its
 * COPY and RUN instructions run in order. The base image is this system with its Node.js. Supports only the
 * instructions of our own Dockerfile and fails at any other.
 *
 * Source: Dockerfile reference.
 */
import { cpSync, mkdirSync, readFileSync, realpathSync, rmSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { temporaryFolder } from '../../support/temporary-folder.ts';
import { Machine, type Owner } from './machine.ts';

export interface Image {
  readonly machine: Machine;
  readonly entrypoint: readonly string[];
  readonly user: number;
  readonly folder: string;
  readonly volume: string;
  readonly environment: Readonly<Record<string, string>>;
}

interface Instruction {
  readonly word: string;
  readonly rest: string;
}

interface Stage {
  readonly machine: Machine;
  folder: string;
  readonly settings: Map<string, string>;
}

/** Path of the build context inside a temporary machine. */
const CONTEXT = '/tmp/context';
/** Path, inside a temporary machine, of the shared folder that carries files from one stage to the next. */
const BETWEEN = '/tmp/between';

/** The commands of the Dockerfile that create `node_modules` and `dist` in /src. */
const BUILD_COMMANDS = ['npm ci', 'node deploy/tooling/build.mjs'];

/**
 * @param root the build context @param file path of the Dockerfile in it
 * @param isPrebuilt takes `node_modules` and `dist` from `root`, so that the build needs no network
 */
export function buildImage(context: Owner, root: string, file: string, isPrebuilt = false): Image {
  const scratch = temporaryFolder('image');
  context.after(() => rmSync(scratch, { recursive: true, force: true }));
  const sent = join(scratch, 'context');
  sendContext(root, sent);
  const between = join(scratch, 'between');
  mkdirSync(between);
  const mounts: Record<string, string> = { [CONTEXT]: sent, [BETWEEN]: between, [homedir()]: homedir() };
  for (const name of isPrebuilt ? ['node_modules', 'dist'] : [])
    mounts[`/src/${name}`] = realpathSync(join(root, name));
  const stages = new Map<string, Stage>();
  const environment: Record<string, string> = {};
  let stage: Stage | null = null;
  for (const { word, rest } of instructionsOf(readFileSync(join(root, file), 'utf8'))) {
    if (word === 'ARG' && stage === null) continue; // selects the base image
    if (word === 'FROM') {
      stage = { machine: new Machine(context), folder: '/', settings: new Map() };
      stages.set(/ AS (\S+)$/.exec(rest)?.[1] ?? '', stage);
      continue;
    }
    if (stage === null) throw new Error(`${word} before FROM`);
    const options = { mounts, folder: stage.folder, environment: { HOME: homedir() } };
    if (word === 'RUN' && rest.startsWith('apt-get ')) continue; // the base image has the packages of this system
    if (word === 'RUN' && isPrebuilt && BUILD_COMMANDS.includes(rest)) continue;
    if (word === 'RUN') stage.machine.run(rest, options);
    else if (word === 'ENV') Object.assign(environment, Object.fromEntries([rest.split('=')]));
    else if (word === 'WORKDIR') {
      stage.machine.run(`mkdir -p ${rest}`);
      stage.folder = rest;
    } else if (word === 'COPY') {
      const { from, sources, target } = copyOf(rest);
      const origin = from === null ? CONTEXT : BETWEEN;
      if (from !== null) {
        stages.get(from)!.machine.run(`rm -rf ${BETWEEN}/*; cp -a --parents ${sources.join(' ')} ${BETWEEN}`, options);
      }
      stage.machine.run(sources.map((source) => copying(`${origin}/${source}`, target)).join('\n'), options);
    } else if (['ENTRYPOINT', 'USER', 'VOLUME', 'EXPOSE', 'STOPSIGNAL'].includes(word)) stage.settings.set(word, rest);
    else throw new Error(`${word}: not known here, expected what our Dockerfile had when this was written`);
  }
  const { machine, folder, settings } = stage!;
  return {
    machine,
    folder,
    environment,
    entrypoint: JSON.parse(settings.get('ENTRYPOINT') ?? '[]'),
    user: Number.parseInt(settings.get('USER') ?? '0', 10),
    volume: settings.get('VOLUME') ?? '',
  };
}

/** As Docker does, copies the contents of a folder. A file is copied under the name of the target, or into it. */
function copying(source: string, target: string): string {
  return `if [ -d ${source} ]; then mkdir -p ${target}; cp -a ${source}/. ${target}/; else cp -a ${source} ${target}; fi`;
}

function copyOf(rest: string): { from: string | null; sources: readonly string[]; target: string } {
  const words = rest.split(/\s+/);
  const from = /^--from=(.+)$/.exec(words[0]!)?.[1] ?? null;
  const paths = from === null ? words : words.slice(1);
  return { from, sources: paths.slice(0, -1), target: paths.at(-1)! };
}

function instructionsOf(text: string): readonly Instruction[] {
  return text
    .replace(/^\s*#.*\n/gm, '')
    .replaceAll('\\\n', ' ')
    .split('\n')
    .filter((line) => line.trim() !== '')
    .map((line) => {
      const [, word, rest] = /^(\S+)\s+(.*)$/.exec(line)!;
      return { word: word!, rest: rest! };
    });
}

/**
 * Copies the build context. .dockerignore excludes everything, then includes some paths again with `!`, then
 * excludes parts of those.
 */
function sendContext(root: string, target: string): void {
  const [first, ...lines] = readFileSync(join(root, '.dockerignore'), 'utf8')
    .split('\n')
    .filter((line) => line !== '' && !line.startsWith('#'));
  if (first !== '*') throw new Error(`.dockerignore begins with ${first}: expected *`);
  for (const line of lines) {
    if (line.startsWith('!')) cpSync(join(root, line.slice(1)), join(target, line.slice(1)), { recursive: true });
    else rmSync(join(target, line), { recursive: true, force: true });
  }
}
