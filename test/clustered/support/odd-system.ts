/**
 * Is loaded into a node with `--import`, and falsifies all figures that the operating system gives it. The variable
 * `WARREN_TEST_FIGURES` selects `zero`, `missing` or `huge`.
 */
import files from 'node:fs';
import filePromises from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import os from 'node:os';

const figure = { zero: 0n, missing: null, huge: 2n ** 63n }[process.env['WARREN_TEST_FIGURES']!];
if (figure === undefined) throw new Error('WARREN_TEST_FIGURES must be zero, missing or huge');

function fail(code: string): never {
  throw Object.assign(new Error(code), { code });
}

const TEXTS: readonly (readonly [path: RegExp, text: string])[] = [
  [/^\/proc\/self\/limits$/, `Max open files  ${figure}  ${figure}  files\n`],
  [/^\/proc\/self\/status$/, 'RssAnon:\t0 kB\n'],
  [/^\/proc\/self\/cgroup$/, '0::/\n'],
  [/^\/sys\/fs\/cgroup\/.*cpu\.max$/, `${figure} ${figure}\n`],
  [/^\/sys\/fs\/cgroup\//, `${figure}\n`],
];
const { readFileSync } = files;
Object.assign(files, {
  readFileSync(...args: Parameters<typeof readFileSync>) {
    const text = TEXTS.find(([path]) => path.test(String(args[0])))?.[1];
    if (text === undefined) return readFileSync(...args);
    return figure === null ? fail('ENOENT') : text;
  },
});

const blocks = Number(figure) / 4096;
Object.assign(filePromises, {
  statfs: async () => (figure === null ? fail('ENOSYS') : { bsize: 4096, frsize: 4096, blocks, bavail: blocks }),
});
os.totalmem = () => Number(figure);
if (figure === null) Object.assign(process, { memoryUsage: () => fail('ENOENT') }); // as without /proc

// A machine without a clock begins in 1970. The huge one shows the last time that a `Date` can have.
const startMs = figure ? 8.64e15 - 3_600_000 : 0;
if (figure !== null) Date.now = () => startMs + Math.floor(performance.now());

syncBuiltinESMExports();
