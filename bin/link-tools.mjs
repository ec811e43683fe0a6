// Links rabbitmqctl, rabbitmq-server and RabbitMQ's other program names into the folder of warrenctl:
//
//   node link-tools.mjs [--remove] FOLDER
//
// The npm and Debian packages run this after their installation. They can't declare these names as their own files,
// because the installation would then fail on a machine with RabbitMQ. This script never replaces, hides or removes a
// program of another package.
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
import { delimiter, dirname, join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';

const script = fileURLToPath(import.meta.url);
const ownFolder = dirname(script);
const TOOLS = readdirSync(ownFolder).filter((name) => name.startsWith('rabbitmq'));

/** Links the tools beside the warrenctl that npm has linked, locally or globally. Does nothing in a checkout. */
export function linkForNpm() {
  const modules = join(ownFolder, '../..');
  const folder = [join(modules, '.bin'), join(modules, '../../bin')].find((place) => isOurs(place, 'warrenctl'));
  if (folder === undefined) return;
  link(folder);
  declare(TOOLS.filter((name) => isOurs(folder, name)));
}

/** Adds programs to `bin` in the installed package.json. npm runs no script at removal, but deletes these links. */
function declare(names) {
  const path = join(ownFolder, '../package.json');
  const manifest = JSON.parse(readFileSync(path, 'utf8'));
  for (const name of names) manifest.bin[name] = `bin/${name}`;
  // The file is replaced, because it may be a hard link into the cache of a package manager.
  writeFileSync(`${path}.new`, `${JSON.stringify(manifest, null, 2)}\n`);
  renameSync(`${path}.new`, path);
}

function link(folder) {
  // RabbitMQ's packages install into sbin, which is often not in the PATH of a user.
  const searched = [folder, ...(process.env.PATH ?? '').split(delimiter).filter((place) => place !== '')];
  const places = searched.flatMap((place) => [place, join(place, '../sbin')]);
  const isForeign = (name) => places.some((place) => existsSync(join(place, name)) && !isOurs(place, name));
  if (isForeign('rabbitmqctl')) {
    console.log('warren: another rabbitmqctl is installed; use warrenctl and `warrenctl plugins` for Warren');
    return;
  }
  for (const name of TOOLS.filter((tool) => !isForeign(tool) && !isOurs(folder, tool))) {
    try {
      symlinkSync(relative(realpathSync(folder), join(ownFolder, name)), join(folder, name));
    } catch (error) {
      console.log(`warren: ${name} is not installed: ${error.message}`);
    }
  }
}

function unlink(folder) {
  if (realpathSync(folder) === ownFolder) return; // these are the programs, not links
  for (const name of TOOLS) if (isOurs(folder, name)) unlinkSync(join(folder, name));
}

function isOurs(folder, name) {
  return existsSync(join(folder, name)) && realpathSync(join(folder, name)) === join(ownFolder, name);
}

if (process.argv[1] !== undefined && realpathSync(process.argv[1]) === script) {
  const words = process.argv.slice(2);
  if (words.length === 2 && words[0] === '--remove') unlink(words[1]);
  else if (words.length === 1) link(words[0]);
  else {
    console.error('Usage: node link-tools.mjs [--remove] FOLDER');
    process.exitCode = 64;
  }
}
