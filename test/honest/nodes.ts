/**
 * The real processes of one release on which installations are played, one after the other.
 *
 * A node gets the memory limit and the heap that it would choose in a container of its size. No control group enforces
 * that size, so the plays need no root.
 */
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { freePort } from '../support/broker/ports.ts';
import { WarrenProcess } from '../support/broker/warren-process.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';
import type { Installation } from './installation.ts';

export type Shape = Pick<Installation, 'nodeCount' | 'memoryMebibytes'>;

const PLUGINS = '[rabbitmq_management, rabbitmq_shovel, rabbitmq_federation].\n';
const WATERMARK = 0.4;
const START_MS_MAX = 120_000;

const running = new Set<WarrenProcess>();
process.prependOnceListener('exit', () => {
  for (const node of running) node.signal('SIGKILL');
});

export function nameOfShape({ nodeCount, memoryMebibytes }: Shape): string {
  return `${nodeCount} x ${memoryMebibytes} MiB`;
}

export class Nodes {
  readonly shape: Shape;
  private readonly folder = temporaryFolder('honest');
  private readonly processes: WarrenProcess[] = [];

  private constructor(shape: Shape) {
    this.shape = shape;
  }

  /** @param program `bin/warren` of a built release */
  static async start(program: string, shape: Shape): Promise<Nodes> {
    const nodes = new Nodes(shape);
    const { folder, processes } = nodes;
    writeFileSync(join(folder, 'cookie'), `honest ${Math.random()} ${Math.random()}\n`, { mode: 0o600 });
    writeFileSync(join(folder, 'plugins'), PLUGINS);
    const ports: number[] = [];
    while (ports.length < shape.nodeCount) ports.push(await freePort());
    const members = ports.map((port, i) => [
      `cluster_formation.classic_config.nodes.${i + 1}`,
      `node${i}@localhost:${port}`,
    ]);
    for (const [i, port] of ports.entries()) {
      const options = {
        program,
        dataDir: join(folder, `node${i}`),
        words: ['--node-name', `node${i}@localhost`, '--cookie-file', join(folder, 'cookie')],
        nodeFlags: [`--max-old-space-size=${shape.memoryMebibytes / 2}`],
        environment: { RABBITMQ_ENABLED_PLUGINS_FILE: join(folder, 'plugins') },
        settings: {
          ...(ports.length > 1 && Object.fromEntries(members)),
          'listeners.tcp.default': '127.0.0.1:0',
          'management.tcp.ip': '127.0.0.1',
          'management.tcp.port': 0,
          'cluster.port': port,
          'cluster.interface': '127.0.0.1',
          'distribution.port': 0,
          'vm_memory_high_watermark.absolute': Math.round(shape.memoryMebibytes * WATERMARK * 2 ** 20),
          handshake_timeout: START_MS_MAX, // all clients share a process, which may stall on a busy machine
          'log.console.level': 'warning',
        },
      };
      processes[i] = WarrenProcess.launch(options, join(folder, `ready${i}.json`));
      running.add(processes[i]);
    }
    const serving = await Promise.all(processes.map((node) => node.serves(START_MS_MAX)));
    if (!serving.includes(false)) return nodes;
    await nodes.stop();
    throw new Error(`the nodes of ${program} do not start: ${nodes.log}`);
  }

  portOf(node: number): number {
    return this.processes[node]!.address.port;
  }

  /** Describes a node that has ended, or returns null. */
  get ending(): string | null {
    const ended = this.processes.find((node) => !node.isRunning);
    return ended === undefined ? null : `a node has ended with ${ended.ending}: ${ended.output.slice(-600)}`;
  }

  /** The recent warnings and errors of all nodes. */
  get log(): string {
    return this.processes.map(({ output }) => output).join('');
  }

  /**
   * Calls the management API of node 0 as an administrator.
   * @throws Error with the answer, if that is no success
   */
  async api<Answer>(method: string, path: string, body?: unknown): Promise<Answer> {
    const response = await fetch(`http://127.0.0.1:${this.processes[0]!.ready.ports.management}/api/${path}`, {
      method,
      headers: { authorization: `Basic ${btoa('guest:guest')}`, 'content-type': 'application/json' },
      body: body === undefined ? null : JSON.stringify(body),
      signal: AbortSignal.timeout(120_000),
    });
    const text = await response.text();
    if (!response.ok) throw new Error(`${method} ${path} got ${response.status}: ${text}`);
    return JSON.parse(text || 'null');
  }

  async stop(): Promise<void> {
    await Promise.all(this.processes.map((node) => node.kill()));
    for (const node of this.processes) running.delete(node);
    rmSync(this.folder, { recursive: true, force: true, maxRetries: 5 });
  }
}
