/**
 * A server in a separate process, so that the cost of a flood can be measured from outside. Its script calls
 * `reportTo`.
 */
import assert from 'node:assert/strict';
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import type { TestContext } from 'node:test';
import { fileURLToPath } from 'node:url';
import { mib, ProcessMemory } from '../../../limits/support/process-memory.ts';

const YOUNG_MEBIBYTES = 4;

export interface FloodBounds {
  /** Largest increase of the resident memory. */
  readonly grownBytesMax: number;
  readonly processorMsMax: number;
}

export class Flooded {
  readonly port: number;
  private readonly child: ChildProcess;
  private readonly memory: ProcessMemory;

  private constructor(port: number, child: ChildProcess, memory: ProcessMemory) {
    this.port = port;
    this.child = child;
    this.memory = memory;
  }

  static async start(context: TestContext, script: URL): Promise<Flooded> {
    const child = fork(fileURLToPath(script), {
      // Keep V8's young generation small. Its growth, especially on a busy machine, would hide the cost of the flood.
      execArgv: [`--max-semi-space-size=${YOUNG_MEBIBYTES}`],
      // Freed memory is returned to the system immediately, so that only used memory is measured.
      env: { ...process.env, MALLOC_MMAP_THRESHOLD_: '131072', MALLOC_TRIM_THRESHOLD_: '131072' },
    });
    const [port]: number[] = await once(child, 'message');
    const memory = new ProcessMemory(child.pid!);
    context.after(() => {
      memory.stop();
      child.kill('SIGKILL');
    });
    return new Flooded(port!, child, memory);
  }

  /** Runs `flood`, and fails if the server uses more than the limits. */
  async withstand(what: string, flood: () => Promise<unknown>, bounds: FloodBounds): Promise<void> {
    this.memory.resetPeak();
    const before = { bytes: this.memory.residentBytes, processorMs: await this.processorMs() };
    await flood();
    const processorMs = (await this.processorMs()) - before.processorMs;
    const grownBytes = this.memory.peakBytes - before.bytes;
    assert.ok(grownBytes < bounds.grownBytesMax, `${what}: ${mib(grownBytes)}`);
    assert.ok(processorMs < bounds.processorMsMax, `${what}: ${processorMs} ms of processor time`);
  }

  private async processorMs(): Promise<number> {
    const said = once(this.child, 'message');
    this.child.send('used?');
    const [processorMs]: number[] = await said;
    return processorMs!;
  }
}

/**
 * Runs in the server's process. Sends the port to the parent, then answers each message from the parent with the
 * processor time in milliseconds.
 */
export function reportTo(parent: NodeJS.Process, port: number): void {
  parent.on('message', () => {
    const { user, system } = parent.cpuUsage();
    parent.send?.((user + system) / 1000);
  });
  parent.send?.(port);
}
