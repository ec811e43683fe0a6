/** Reads the shell commands of the last release's manual from the git history. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { shellBlocksOf, TOOL } from '../support/manual-shell.ts';
import { RELEASES } from '../support/releases.ts';
import { repositoryRoot } from '../support/repository-root.ts';

export const LAST_RELEASE = RELEASES.at(-1)!;

/** These name other nodes, or take the node out of service. */
const FOR_CLUSTERS = /rabbit@| (-n|--node) |\b(stop_app|force_boot|start_app|drain|await_online_nodes)\b/;
const FUNCTION = /^(\w+)\(\) \{.*\}$/;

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
  const lines = shellBlocksOf(page).flatMap((block) => block.map((line) => line.replace(/ +# .*$/, '')));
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
