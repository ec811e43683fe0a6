/**
 * Finds the shell commands in a page of the manual, and runs them against a node of the test. Every address in a command
 * is replaced with one of the test's own ports, and every absolute path with a local one.
 */
import { execFile } from 'node:child_process';
import { copyFileSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { shellWord } from '../../node/base/words.ts';
import type { NodePorts } from '../../node/wiring/node-options.ts';
import { temporaryFolder } from './temporary-folder.ts';

const COMMAND_MS_MAX = 30_000;
/** The programs that call warrenctl. */
export const TOOL = /^rabbitmq(ctl|-(diagnostics|plugins|queues|streams|upgrade))$/;

export interface Result {
  readonly isSuccess: boolean;
  readonly output: string;
  readonly errors: string;
}

/** Returns the lines of each indented block and of each fenced shell block, without prompts. */
export function shellBlocksOf(page: string): string[][] {
  return page
    .split(/^ *```/m)
    .flatMap((part, index) => {
      if (index % 2 === 0) return part.match(/(^ {4}.*\n?)+/gm) ?? [];
      return /^(?:sh|console)\n(.*)/s.exec(part)?.[1] ?? [];
    })
    .map((block) =>
      block
        .trimEnd()
        .split('\n')
        .map((line) => line.trim().replace(/^\$ /, '')),
    );
}

/** An operator's shell, whose programs reach only one node. */
export class Shell {
  private readonly folder: string;
  private readonly ports: NodePorts;
  private readonly path: string;

  /**
   * @param programs the folder `bin` of a built checkout
   * @param folder the working directory
   */
  constructor(
    programs: string,
    { ports, cookieFile }: { readonly ports: NodePorts; readonly cookieFile: string },
    folder = temporaryFolder('manual'),
  ) {
    const bin = join(folder, 'bin');
    const outerPath = process.env['PATH'] ?? '';
    const script = (name: string, ...words: string[]) =>
      writeFileSync(join(bin, name), `#!/bin/sh\nexec ${words.map(shellWord).join(' ')} "$@"\n`, { mode: 0o755 });
    // The first rule that matches applies. The ports on the left are those of the manual.
    const routes = Object.entries({ 15692: ports.prometheus, 15680: ports.httpPublish, '': ports.management })
      .filter(([, own]) => own !== null)
      .flatMap(([port, own]) => ['--connect-to', `:${port}:127.0.0.1:${own}`]);
    const node = ['--address', `127.0.0.1:${ports.admin}`, '--cookie-file', cookieFile];
    mkdirSync(bin, { recursive: true });
    script('warrenctl', process.execPath, join(programs, 'warrenctl'), ...node);
    script('curl', 'env', `PATH=${outerPath}`, 'curl', '--disable', '-fsS', '--noproxy', '*', ...routes);
    for (const name of readdirSync(programs)) if (TOOL.test(name)) copyFileSync(join(programs, name), join(bin, name));
    this.folder = folder;
    this.ports = ports;
    this.path = `${bin}:${outerPath}`;
  }

  /** @param httpPort replaces the address in the HTTP URLs that warrenctl gets */
  run(command: string, httpPort = this.ports.management): Promise<Result> {
    const local = command
      .replace(/((\w+):\/\/(?:[^\s/@'"]*@)?)[\w.-]+(:\d+)?/g, (_, start, scheme) => {
        return `${start}127.0.0.1:${scheme.startsWith('amqp') ? this.ports.amqp : httpPort}`;
      })
      .replace(/ \/([\w.-]+\/)+/g, ' ./')
      .replace('-u USER', '-u guest:guest');
    const options = { cwd: this.folder, env: { ...process.env, PATH: this.path }, timeout: COMMAND_MS_MAX };
    return new Promise((resolve) => {
      const child = execFile('sh', ['-c', local], options, (error, output, errors) =>
        resolve({ isSuccess: error === null, output, errors }),
      );
      child.stdin?.end();
    });
  }
}
