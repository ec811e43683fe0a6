// Runs the built tests:
//
//   node deploy/test.mjs [--long] [--only PATH-PART ...] [--folder NAME] [--list]
//
// `--long` runs the files in test-tiers.mjs, with all their cases. `--only` and `--folder` find the files of both tiers.
// `--list` prints the selected files without running them.
//
// `--only` selects the files whose path contains one of the values. It accepts the paths that this program prints,
// and those of the sources. Without `--folder`, the folders in `onRequestFolders` are left out.
//
// Prints one line for each file, the output of failed files, the slowest files, and the totals in the last line. A
// file that crashes, does not end or contains no test is a failure.
import { spawn } from 'node:child_process';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { SourceMap } from 'node:module';
import { join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { longTests, sampledTests } from './test-tiers.mjs';

const root = fileURLToPath(new URL('..', import.meta.url));
const concurrency = 2;
const slowFilesMax = 8;
const failureLinesMax = 200;
// Folders that run only on request. Their tests need client libraries from apt, a machine without other load, Chromium,
// or an older release that is built first.
const onRequestFolders = ['clients-apt', 'quiet', 'ui', 'upgrade'];
const [longFiles, sampledFiles] = [longTests, sampledTests].map((tests) => tests.map((test) => `${test}.test.js`));
const isWindows = process.platform === 'win32';

const { only, folder, isLong, isListing } = readArguments();
// The upgrade test builds two former releases before it begins.
const fileTimeoutMs = folder === 'upgrade' ? 600_000 : 300_000;
const testsFolder = join(root, 'dist/test');
const names = existsSync(testsFolder) ? findTests() : [];
// The sampled files take longest. They are started first, so that none of them runs alone at the end.
const files = names
  .filter(isSelected)
  .sort((a, b) => Number(sampledFiles.includes(b)) - Number(sampledFiles.includes(a)) || (a < b ? -1 : 1))
  .map((name) => join(testsFolder, name));

if (names.length === 0) refuse('no built tests: run npm run build');
for (const name of [...longFiles, ...sampledFiles]) {
  if (!names.includes(name)) refuse(`deploy/test-tiers.mjs lists test/${name}, which does not exist`);
}
if (files.length === 0) {
  const where = folder === null ? '' : ` in test/${folder}`;
  const what = only.length === 0 ? '' : ` with ${only.join(' or ')} in its path`;
  refuse(`no test file${where}${what}`);
}

const children = new Set();
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => stopAll(signal));

const startedAt = Date.now();
const results = [];
const waiting = [...files];
if (isListing) {
  for (const file of files) console.log(nameOf(file));
} else {
  await Promise.all(Array.from({ length: concurrency }, work));
  report();
}

function refuse(reason) {
  console.error(`test: ${reason}`);
  console.log('0 passed, 1 failed');
  process.exit(1);
}

function nameOf(file) {
  return relative(join(root, 'dist'), file);
}

async function work() {
  for (let file = waiting.shift(); file !== undefined; file = waiting.shift()) results.push(await runFile(file));
}

async function runFile(file) {
  const fileStartedAt = Date.now();
  const { ending, output } = await run(file);
  const count = (name) => Number(new RegExp(`^# ${name} (\\d+)$`, 'm').exec(output)?.[1] ?? 0);
  const result = {
    name: nameOf(file),
    passed: count('pass'),
    failed: count('fail') + count('cancelled'),
    skipped: count('skipped') + count('todo'),
    seconds: (Date.now() - fileStartedAt) / 1000,
  };
  let reason = '';
  if (ending !== 'exit 0' && result.failed === 0) reason = `ended with ${ending}, expected exit 0`;
  else if (result.passed + result.failed + result.skipped === 0) reason = 'no test came to its end';
  if (reason !== '') result.failed = 1;
  const { name, passed, failed, skipped, seconds } = result;
  const sum = `${passed} passed, ${failed} failed${skipped === 0 ? '' : `, ${skipped} skipped`}`;
  console.log(`${failed === 0 ? 'ok  ' : 'FAIL'} ${name}: ${sum} (${seconds.toFixed(1)} s) ${reason}`.trimEnd());
  if (failed > 0) console.log(failuresOf(output));
  return result;
}

// Runs a file in a process group of its own. Processes that it leaves running (brokers, clients) end with the group.
function run(file) {
  return new Promise((resolve) => {
    const environment = { ...process.env, NODE_ENV: 'test', WARREN_TEST_LONG: isLong ? '1' : '0' };
    delete environment.NODE_TEST_CONTEXT;
    const child = spawn(process.execPath, ['--test-reporter=tap', file], {
      cwd: root,
      env: environment,
      stdio: ['ignore', 'pipe', 'pipe'],
      detached: !isWindows,
    });
    children.add(child);
    let output = '';
    let isLate = false;
    child.stdout.on('data', (part) => (output += part));
    child.stderr.on('data', (part) => (output += part));
    const timer = setTimeout(() => {
      isLate = true;
      endGroup(child);
    }, fileTimeoutMs);
    child.on('error', (error) => (output += `\n${error.message}\n`));
    child.on('exit', () => endGroup(child));
    child.on('close', (code, signal) => {
      clearTimeout(timer);
      children.delete(child);
      const late = isLate ? ` after ${fileTimeoutMs / 1000} s without an end` : '';
      resolve({ ending: `${signal === null ? `exit ${code}` : signal}${late}`, output });
    });
  });
}

function endGroup(child) {
  if (child.pid === undefined) return;
  try {
    if (isWindows) child.kill('SIGKILL');
    else process.kill(-child.pid, 'SIGKILL');
  } catch {
    // expected: the group has ended
  }
}

function stopAll(signal) {
  for (const child of children) endGroup(child);
  console.error(`test: stopped by ${signal}`);
  process.exit(1);
}

function report() {
  const total = (name) => results.reduce((sum, result) => sum + result[name], 0);
  const slow = [...results].sort((a, b) => b.seconds - a.seconds).slice(0, slowFilesMax);
  console.log(`\nslowest of ${results.length} files, ${((Date.now() - startedAt) / 1000).toFixed(0)} s in all:`);
  for (const { name, seconds } of slow) console.log(`  ${seconds.toFixed(1).padStart(6)} s  ${name}`);
  const bad = results.filter(({ failed }) => failed > 0);
  if (bad.length > 0) console.log(`failed: ${bad.map(({ name }) => name).join(', ')}`);
  if (total('skipped') > 0) console.log(`${total('skipped')} skipped`);
  console.log(`${total('passed')} passed, ${total('failed')} failed`);
  process.exitCode = bad.length === 0 ? 0 : 1;
}

// Returns the report without the tests that passed.
function failuresOf(output) {
  const lines = output
    .split('\n')
    .filter((line) => !/^\s*(ok \d|# Subtest|---|\.\.\.|duration_ms|type:|1\.\.)/.test(line));
  return withSourcePositions(lines.slice(0, failureLinesMax).join('\n'));
}

// Replaces positions in built files by those in the sources. `node --enable-source-maps` does the same, but it reads the
// maps of all modules at every start.
function withSourcePositions(text) {
  return text.replace(/(file:\/\/[^\s()']+\.js):(\d+):(\d+)/g, (position, url, line, column) => {
    const mapUrl = new URL(`${url}.map`);
    if (!existsSync(mapUrl)) return position;
    const entry = new SourceMap(JSON.parse(readFileSync(mapUrl, 'utf8'))).findEntry(line - 1, column - 1);
    if (entry.originalSource === undefined) return position;
    return `${fileURLToPath(new URL(entry.originalSource, url))}:${entry.originalLine + 1}:${entry.originalColumn + 1}`;
  });
}

// Returns the paths below dist/test, with `/` on every system.
function findTests() {
  return readdirSync(testsFolder, { recursive: true })
    .map((name) => String(name).replaceAll('\\', '/'))
    .filter((name) => name.endsWith('.test.js'));
}

function isSelected(name) {
  const path = `test/${name}`;
  const isNamed = only.some((part) => path.includes(part));
  if (only.length > 0 && !isNamed) return false;
  if (folder !== null) return name.startsWith(`${folder}/`);
  const onRequest = onRequestFolders.find((asked) => name.startsWith(`${asked}/`));
  if (onRequest !== undefined) return only.some((part) => part.includes(`${onRequest}/`) && path.includes(part));
  return isNamed || sampledFiles.includes(name) || longFiles.includes(name) === isLong;
}

function readArguments() {
  const options = {
    only: { type: 'string', multiple: true },
    folder: { type: 'string' },
    long: { type: 'boolean' },
    list: { type: 'boolean' },
    help: { type: 'boolean', short: 'h' },
  };
  try {
    const { values, positionals } = parseArgs({ options, allowPositionals: true });
    if (values.help) {
      console.log('usage: node deploy/test.mjs [--long] [--only PATH-PART ...] [--folder NAME] [--list]');
      process.exit(0);
    }
    if (values.only === undefined && positionals.length > 0)
      throw new Error(`expected --only before ${positionals[0]}`);
    return {
      only: [...(values.only ?? []), ...positionals].map(builtPath),
      folder: values.folder ?? null,
      isLong: values.long === true,
      isListing: values.list === true,
    };
  } catch (error) {
    console.error(`test: ${error.message}`); // refusal: wrong arguments
    process.exit(1);
  }
}

// Converts a source path to the path of the built file, so that both select the same tests.
function builtPath(part) {
  return part
    .replaceAll('\\', '/')
    .replace(/^(\.\/)?(dist\/)?/, '')
    .replace(/\.ts$/, '.js');
}
