// Installs the built Warren under a root folder, for the container image and the Debian package:
//
//   usr/lib/warren/       the program, its dependencies, their licences and the SBOM
//   usr/bin/warren        a link to the program
//   usr/bin/warrenctl     runs warrenctl for the node of this machine or container
//   usr/bin/start-warren  starts that node
//
// Only the LevelDB binaries for Linux with glibc on the given CPU are included.
import {
  chmodSync,
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { exitWithUsage, readOptions } from './options.mjs';

const checkout = fileURLToPath(new URL('../..', import.meta.url));
const ours = [
  'bin',
  'deploy/cluster.mjs',
  'deploy/demo',
  'dist/lib',
  'dist/licences',
  'dist/sbom.cdx.json',
  'proto/peer',
  'package.json',
  'LICENSE',
  'NOTICE',
];
/** Folders of packages that no program loads. The last one has the source of LevelDB. */
const notLoaded = /node_modules[\\/](.*[\\/](tests?|bench(marks?)?|examples?|docs|\.github)|classic-level[\\/]deps)$/;
/** These packages are loaded as ES modules. */
const commonJsCopy = /(nodemailer|smtp-server)[\\/]dist[\\/]cjs$/;
/** Node.js loads this package from its folder `src`. */
const browserCopy = /protobufjs[\\/]dist$/;
const warrenctl = `#!/bin/sh
# Addresses the node of this machine, unless the caller passes another --data-dir.
. "$(dirname "$0")/../lib/warren/environment.sh"
case " $* " in *' ping '* | *' check_port_connectivity '*)
  timeout 1 bash "$(dirname "$0")/../lib/warren/probe.bash" --data-dir "$data" "$@" 2>/dev/null && exit
esac
exec "$(dirname "$0")/../lib/warren/bin/warrenctl" --data-dir "$data" "$@"
`;

/**
 * Installs Warren under `root`, which is created if necessary. `target` is the folder in deploy/ that has the start
 * scripts. `cpu` is a value of `process.arch`.
 */
export function install(root, target, cpu = process.arch) {
  if (!existsSync(join(checkout, 'dist/sbom.cdx.json'))) throw new Error('install: dist is not built: npm run build');
  const library = join(root, 'usr/lib/warren');
  for (const path of [...ours, ...packagesNeeded()]) copy(path, library, cpu);
  const programs = join(root, 'usr/bin');
  mkdirSync(programs, { recursive: true });
  symlinkSync('../lib/warren/bin/warren', join(programs, 'warren'));
  writeFileSync(join(programs, 'warrenctl'), warrenctl, { mode: 0o755 });
  cpSync(join(checkout, 'deploy', target, 'start.sh'), join(programs, 'start-warren'));
  cpSync(join(checkout, 'deploy', target, 'environment.sh'), join(library, 'environment.sh'));
  for (const name of ['probe.bash', 'allocator.sh'])
    cpSync(join(checkout, 'deploy/tooling', name), join(library, name));
  makeReadable(join(root, 'usr'));
}

/** Returns the folders of the runtime dependencies. */
function packagesNeeded() {
  const { packages } = JSON.parse(readFileSync(join(checkout, 'package-lock.json'), 'utf8'));
  return Object.keys(packages).filter((path) => path !== '' && packages[path].dev !== true);
}

function copy(path, library, cpu) {
  mkdirSync(join(library, dirname(path)), { recursive: true });
  cpSync(join(checkout, path), join(library, path), { recursive: true, filter: (source) => isNeeded(source, cpu) });
}

function isNeeded(source, cpu) {
  if (/\.([cm]?ts|cc|gyp|map|musl\.node)$|(?<!LICEN[CS]E)\.md$/i.test(source)) return false;
  if (notLoaded.test(source) || commonJsCopy.test(source) || browserCopy.test(source)) return false;
  return basename(dirname(source)) !== 'prebuilds' || basename(source) === `linux-${cpu}`;
}

/** Makes a folder readable for all users, regardless of the umask of the checkout. */
function makeReadable(folder) {
  chmodSync(folder, 0o755);
  for (const entry of readdirSync(folder, { withFileTypes: true })) {
    const path = join(folder, entry.name);
    if (entry.isDirectory()) makeReadable(path);
    else if (entry.isFile()) chmodSync(path, /[\\/]bin[\\/][^\\/.]+$/.test(path) ? 0o755 : 0o644);
  }
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const usage = `node deploy/tooling/install.mjs --root DIR [--for docker|debian] [--cpu x64|arm64|arm]
Installs the built Warren below DIR, for the container image or the Debian package.`;
  const values = readOptions(usage, {
    root: { type: 'string' },
    for: { type: 'string', default: 'debian' },
    cpu: { type: 'string', default: process.arch },
  });
  if (values.root === undefined) exitWithUsage(`--root is missing\n${usage}`);
  install(values.root, values.for, values.cpu);
}
