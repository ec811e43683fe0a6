/**
 * Reads the shell commands of the last release's manual from the git history, and runs them against a node of the test.
 * Every address in a command is replaced with one of the test's own ports, and every absolute path with a local one.
 */
import assert from 'node:assert/strict';
import { execFile, execFileSync } from 'node:child_process';
import { copyFileSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { shellWord } from '../../node/base/words.ts';
import type { NodePorts } from '../../node/wiring/node-options.ts';
import { RELEASES } from '../support/releases.ts';
import { repositoryRoot } from '../support/repository-root.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';

export const LAST_RELEASE = RELEASES.at(-1)!;

const COMMAND_MS_MAX = 30_000;
/** The programs that call warrenctl. */
const TOOL = /^rabbitmq(ctl|-(diagnostics|plugins|queues|streams|upgrade))$/;
/** These name other nodes, or take the node out of service. */
const FOR_CLUSTERS = /rabbit@| (-n|--node) |\b(stop_app|force_boot|start_app|drain|await_online_nodes)\b/;
const FUNCTION = /^(\w+)\(\) \{.*\}$/;

export interface Result {
  readonly isSuccess: boolean;
  readonly output: string;
  readonly errors: string;
}

const git = (...words: string[]) => execFileSync('git', words, { cwd: repositoryRoot, encoding: 'utf8' });

/** The commands of each page that has any, in their order. */
export const PAGES: ReadonlyMap<string, readonly string[]> = new Map(
  git('ls-tree', '-r', '--name-only', LAST_RELEASE.commit, 'docs')
    .split('\n')
    .filter((path) => path.endsWith('.md') && !/^docs\/(internals|decisions)\//.test(path))
    .map((path) => [path, commandsOf(git('show', `${LAST_RELEASE.commit}:${path}`))] as const)
    .filter(([, commands]) => commands.length > 0),
);

/** Returns the commands of the manual that match. There must be at least one. */
export function commandsLike(pattern: RegExp): readonly string[] {
  const found = [...PAGES.values()].flat().filter((command) => pattern.test(command));
  assert.ok(found.length > 0, `the manual of commit ${LAST_RELEASE.commit} has no command like ${pattern}`);
  return found;
}

/** A command that calls a function of its page begins with the definition of that function. */
function commandsOf(page: string): readonly string[] {
  const functions = new Map<string, string>();
  const commands: string[] = [];
  const lines = codeLinesOf(page);
  for (let line = lines.shift(); line !== undefined; line = lines.shift()) {
    const defined = FUNCTION.exec(line)?.[1];
    if (defined !== undefined) functions.set(defined, `${line}; `);
    const program = line.split(' ')[0]!.replace(/^bin\//, '');
    if (!(['warrenctl', 'curl'].includes(program) || TOOL.test(program) || functions.has(program))) continue;
    while (lines.length > 0 && (line.endsWith('\\') || line.split("'").length % 2 === 0)) line += `\n${lines.shift()}`;
    if (!FOR_CLUSTERS.test(line)) commands.push((functions.get(program) ?? '') + line);
  }
  return commands;
}

/** Returns the lines of indented blocks and of fenced shell blocks, without prompts and comments. */
function codeLinesOf(page: string): string[] {
  return page
    .split(/^ *```/m)
    .flatMap((part, index) => {
      const lines = part.split('\n');
      if (index % 2 === 0) return lines.filter((line) => line.startsWith('    '));
      return ['sh', 'console'].includes(lines[0]!) ? lines.slice(1) : [];
    })
    .map((line) => line.trim().replace(/^\$ | +# .*$/g, ''));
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
