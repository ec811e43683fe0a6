/**
 * Finds the limit of V8's old generation. The process crashes when it reaches this limit.
 *
 * V8 reports only the sum of the limits of both generations. The size of the young generation depends on the machine.
 * Unless `--max-old-space-size` is set, that size is measured in a child process whose old generation has a known limit.
 * The child is started only when the heap has grown.
 */
import { getHeapStatistics } from 'node:v8';

const MIB = 2 ** 20;
/**
 * The exact limit is determined when this fraction of the whole heap is in use. That is far below the fraction that
 * raises an alarm.
 */
const PROBE_SHARE = 1 / 8;
const PROBE_OLD_MEBIBYTES = 64;
const PROBE_TIMEOUT_MS = 10_000;
/**
 * The size of the young generation that is assumed if the child process fails: the largest default of all supported
 * versions.
 */
const FALLBACK_YOUNG_BYTES = 192 * MIB;

export class HeapLimit {
  private readonly totalBytes = getHeapStatistics().heap_size_limit;
  private oldBytes = flagMebibytes('max-old-space-size') * MIB;
  private hasProbed = false;

  /** Returns the limit of the old generation, or that of the whole heap while the heap is nearly empty. */
  bytes(usedBytes: number): number {
    if (this.oldBytes > 0) return Math.min(this.oldBytes, this.totalBytes);
    if (!this.hasProbed && usedBytes >= PROBE_SHARE * this.totalBytes) void this.probe();
    return this.totalBytes;
  }

  private async probe(): Promise<void> {
    this.hasProbed = true;
    const youngBytes = await readYoungBytes().catch(() => FALLBACK_YOUNG_BYTES); // a fault: no process can be started
    // The child does not know the limits of a worker thread or of `--max-heap-size`, which may be much lower.
    this.oldBytes = Math.max(this.totalBytes - youngBytes, this.totalBytes / 4);
  }
}

async function readYoungBytes(): Promise<number> {
  const [{ execFile }, { promisify }] = await Promise.all([import('node:child_process'), import('node:util')]);
  const args = [
    `--max-old-space-size=${PROBE_OLD_MEBIBYTES}`,
    `--max-semi-space-size=${flagMebibytes('max-semi-space-size')}`,
    '--print',
    'String(v8.getHeapStatistics().heap_size_limit)',
  ];
  const env = { ...process.env, NODE_OPTIONS: '' };
  const { stdout } = await promisify(execFile)(process.execPath, args, { env, timeout: PROBE_TIMEOUT_MS });
  const bytes = Number(stdout) - PROBE_OLD_MEBIBYTES * MIB;
  return bytes > 0 ? bytes : FALLBACK_YOUNG_BYTES;
}

/** Returns the last value of a flag of V8, or 0, which means V8's default. The command line overrides NODE_OPTIONS. */
function flagMebibytes(name: string): number {
  const flags = [process.env['NODE_OPTIONS'] ?? '', ...process.execArgv].join(' ').replaceAll('_', '-');
  return Number([...flags.matchAll(new RegExp(`--${name}=(\\d+)`, 'g'))].at(-1)?.[1] ?? 0);
}
