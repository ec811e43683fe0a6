// `warren link-tools`: links rabbitmqctl, rabbitmq-server and RabbitMQ's other program names into the folder of warrenctl.
//
// The npm and Debian packages run this after their installation, but npm 12 blocks such scripts. The packages can't
// declare these names as their own files, because the installation would then fail on a machine with RabbitMQ. This
// script never replaces, hides or removes a program of another package.
import {
  existsSync,
  readdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  symlinkSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs';
import { basename, delimiter, dirname, join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';

const script = fileURLToPath(import.meta.url);
const ownFolder = dirname(script);
const TOOLS = readdirSync(ownFolder).filter((name) => name.startsWith('rabbitmq'));
const USAGE = `Usage: warren link-tools [--remove] [FOLDER]

Links ${TOOLS.join(', ')}
into the folder of warrenctl, unless RabbitMQ is installed. --remove removes the links.`;

const modules = join(ownFolder, '../..');
/** The folder in which npm has linked the programs, locally or globally. A checkout has none. */
const npmFolder = [join(modules, '.bin'), join(modules, '../../bin')].find(
  (place) => basename(modules) === 'node_modules' && isOurs(place, 'warrenctl'),
);
const pathFolders = (process.env.PATH ?? '').split(delimiter).filter((place) => place !== '');

/** The installation script of npm. */
export function linkForNpm() {
  if (npmFolder !== undefined) link(npmFolder);
}

/** @throws Error if a link cannot be created, after it has tried the others */
function link(folder) {
  // RabbitMQ's packages install into sbin, which is often not in the PATH of a user.
  const places = [folder, ...pathFolders].flatMap((place) => [place, join(place, '../sbin')]);
  const isForeign = (name) => places.some((place) => existsSync(join(place, name)) && !isOurs(place, name));
  if (isForeign('rabbitmqctl')) {
    console.log('warren: another rabbitmqctl is installed; use warrenctl and `warrenctl plugins` for Warren');
    return;
  }
  let failure = null;
  for (const name of TOOLS.filter((tool) => !isForeign(tool) && !isOurs(folder, tool))) {
    try {
      symlinkSync(relative(realpathSync(folder), join(ownFolder, name)), join(folder, name));
    } catch (error) {
      failure ??= error;
    }
  }
  declareToNpm();
  if (failure !== null) throw failure;
  console.log(`warren: ${folder} has ${TOOLS.filter((name) => isOurs(folder, name)).join(', ')}`);
}

function unlink(folder) {
  if (realpathSync(folder) === ownFolder) return; // these are the programs, not links
  for (const name of TOOLS) if (isOurs(folder, name)) unlinkSync(join(folder, name));
  declareToNpm();
}

/**
 * Lists the links under `bin` in the installed package.json. npm runs no script at removal, but deletes the programs
 * with these names, whoever has installed them.
 */
function declareToNpm() {
  if (npmFolder === undefined) return;
  const path = join(ownFolder, '../package.json');
  const manifest = JSON.parse(readFileSync(path, 'utf8'));
  for (const name of TOOLS) manifest.bin[name] = isOurs(npmFolder, name) ? `bin/${name}` : undefined;
  // The file is replaced, because it may be a hard link into the cache of a package manager.
  writeFileSync(`${path}.new`, `${JSON.stringify(manifest, null, 2)}\n`);
  renameSync(`${path}.new`, path);
}

function isOurs(folder, name) {
  return existsSync(join(folder, name)) && realpathSync(join(folder, name)) === join(ownFolder, name);
}

function main(words) {
  if (words.includes('--help')) return console.log(USAGE);
  const isRemoval = words[0] === '--remove';
  const [given, ...others] = words.slice(isRemoval ? 1 : 0);
  if (others.length > 0 || given?.startsWith('-'))
    return fail(64, `unexpected argument ${others[0] ?? given}\n${USAGE}`);
  const folder = given ?? npmFolder ?? pathFolders.find((place) => isOurs(place, 'warren'));
  if (folder === undefined)
    return fail(64, `this warren is not on the PATH, expected the folder of warrenctl\n${USAGE}`);
  try {
    (isRemoval ? unlink : link)(folder);
  } catch (error) {
    fail(1, `${error.message}${error.code === 'EACCES' ? '; repeat the command with sudo' : ''}`);
  }
}

function fail(code, text) {
  console.error(`warren link-tools: ${text}`);
  process.exitCode = code;
}

if (process.argv[1] !== undefined && realpathSync(process.argv[1]) === script) main(process.argv.slice(2));
