/**
 * Runs one warrenctl command line with injected files and connections. Returns its output, written files and
 * exit code.
 */

import type { AdminOperations } from '../../../node/admin/operations.ts';
import type { NodeRecord } from '../../../node/admin/reach/node-records.ts';
import type { LinkFault } from '../../../node/cli/admin-link.ts';
import type { CliWorld } from '../../../node/cli/command.ts';
import { runCli } from '../../../node/cli/run.ts';
import { isFile, readBytes, writeBytes } from '../../../node/host/binary-files.ts';
import { cliCommands } from '../../../node/wiring/commands.ts';
import { createFakeLink } from './fake-link.ts';
import { createFakeOperations } from './fake-operations.ts';

export interface Outcome {
  readonly code: number;
  readonly out: string;
  readonly err: string;
  readonly address: string | null;
  readonly written: string | null;
}

export interface RunOptions {
  readonly operations?: AdminOperations;
  /** Connects to a real node instead of `operations`. */
  readonly openLink?: CliWorld['openLink'];
  readonly fault?: LinkFault;
  readonly files?: Readonly<Record<string, string>>;
  readonly environment?: Readonly<Record<string, string>>;
  readonly stdin?: string;
  readonly isTerminal?: boolean;
  readonly localNodes?: readonly NodeRecord[];
  readonly runningPids?: readonly number[];
  /** `host:port` without a listener. */
  readonly closedPort?: string;
}

export async function run(line: readonly string[], options: RunOptions = {}): Promise<Outcome> {
  const operations = options.operations ?? createFakeOperations();
  const files: Readonly<Record<string, string>> = { './data/.erlang.cookie': 'c', ...options.files };
  let out = '';
  let err = '';
  let address: string | null = null;
  let written: string | null = null;
  const world: CliWorld = {
    environment: options.environment ?? {},
    hostName: 'fake.example.com',
    isTerminal: options.isTerminal ?? false,
    localNodes: () => options.localNodes ?? [],
    isProcessRunning: (pid) => options.runningPids?.includes(pid) ?? false,
    writeOut: (text) => void (out += text),
    writeErr: (text) => void (err += text),
    readFile: (path) => {
      const content = files[path];
      if (content === undefined) throw Object.assign(new Error('no such file'), { code: 'ENOENT' });
      return content;
    },
    writeFile: (_path, content) => void (written = content),
    isFile,
    readBytes,
    writeBytes,
    canConnect: async (host, port) => `${host}:${port}` !== options.closedPort,
    readStdin: async () => options.stdin ?? '',
    openLink: async (link) => {
      address = link.address;
      if (options.fault !== undefined) throw options.fault;
      return options.openLink?.(link) ?? createFakeLink(operations);
    },
  };
  const code = await runCli(line, world, cliCommands);
  return { code, out, err, address, written };
}
