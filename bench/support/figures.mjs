// Describes and formats figures for people: medians, numbers with suitable precision, Markdown tables, and a
// description of the machine.
import { execFileSync } from 'node:child_process';
import { statfsSync } from 'node:fs';
import { cpus, release, tmpdir, totalmem } from 'node:os';

/** Names by the type number that statfs(2) returns. */
const fileSystems = new Map([
  [0xef53, 'ext4'],
  [0x58465342, 'xfs'],
  [0x9123683e, 'btrfs'],
  [0x01021994, 'tmpfs (memory: a sync costs nothing)'],
  [0x794c7630, 'overlayfs'],
]);

/** A figure has a `name`, a `unit`, and a function `read` for the result of a run. `source` is that, or a field's name. */
const figure = (isMoreBetter) => (name, unit, source) => {
  return { name, unit, isMoreBetter, read: typeof source === 'string' ? (run) => run[source] : source };
};
/** Make a figure of which more is better, less is better, or which is not compared. */
export const [more, less, neutral] = [figure(true), figure(false), figure(null)];

export const deliveries = more('deliveries', '/s', 'consumed_per_s');
export const brokerCpu = less('CPU per message', 'us', 'broker_cpu_us_per_msg');
export const latencies = ['p50', 'p99'].map((name) => less(`delivery ${name}`, 'us', `latency_${name}_us`));
export const generatorCpu = (shareOf) => neutral('generator CPU', '%', (run) => 100 * shareOf(run));

export function median(values) {
  const sorted = values.filter((value) => Number.isFinite(value)).sort((a, b) => a - b);
  if (sorted.length === 0) return null;
  const middle = sorted.length >> 1;
  return sorted.length % 2 === 1 ? sorted[middle] : (sorted[middle - 1] + sorted[middle]) / 2;
}

/** Examples: 1,234,567 · 123 · 12.3 · 1.23 · 0.123 */
export function number(value) {
  if (value === null || value === undefined || Number.isNaN(value)) return '-';
  const size = Math.abs(value);
  const digits = size >= 100 ? 0 : size >= 10 ? 1 : size >= 1 ? 2 : 3;
  return value.toLocaleString('en-US', { minimumFractionDigits: 0, maximumFractionDigits: digits });
}

/** Examples: 1,234/s · 12.3 ms */
export function withUnit(value, unit) {
  return Number.isFinite(value) ? `${number(value)}${unit === '/s' ? '' : ' '}${unit}` : '-';
}

export function markdownTable(columns, rows) {
  const line = (cells) => `| ${cells.join(' | ')} |`;
  return [line(columns), line(columns.map(() => '---')), ...rows.map(line)].join('\n');
}

export function describeMachine() {
  const processors = cpus();
  const memoryGib = (totalmem() / 2 ** 30).toFixed(0);
  const disk = fileSystems.get(statfsSync(tmpdir()).type) ?? 'an unknown file system';
  const machine = `${processors.length} x ${processors[0]?.model.trim() ?? 'unknown processor'}, ${memoryGib} GiB, ${disk}`;
  return `${machine}, Linux ${release()}, Node.js ${process.versions.node}`;
}

/** Returns the short commit id of the checkout and whether it has changes, or null outside a repository. */
export function describeCheckout(folder) {
  try {
    const git = (...args) => execFileSync('git', ['-C', folder, ...args], { encoding: 'utf8', stdio: 'pipe' }).trim();
    return git('rev-parse', '--short', 'HEAD') + (git('status', '--porcelain') === '' ? '' : ' with changes');
  } catch {
    return null; // no git, or a checkout without its repository
  }
}
