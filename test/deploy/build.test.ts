/** The build compiles only what has changed. It runs in a small project with the real tooling and compiler. */
import assert from 'node:assert/strict';
import { spawn, spawnSync } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, readFileSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { test } from 'node:test';
import { repositoryRoot } from '../support/repository-root.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';

/** Returns a program that makes one call of a module of the tooling. */
function calling(module: string, call: string): string {
  return `import(${JSON.stringify(`./deploy/tooling/${module}`)}).then((module) => module.${call})`;
}

function project() {
  const root = temporaryFolder('build');
  for (const path of ['package.json', 'tsconfig.json', 'deploy/tooling']) {
    cpSync(join(repositoryRoot, path), join(root, path), { recursive: true });
  }
  symlinkSync(join(repositoryRoot, 'node_modules'), join(root, 'node_modules'));
  mkdirSync(join(root, 'node'));
  const write = (name: string, text: string): void => writeFileSync(join(root, `node/${name}.ts`), text);
  write('a', 'export const a: number = 1;');
  write('b', 'export const b: number = 1;');
  const program = calling('build-steps.mjs', 'update([])');
  return {
    ...{ root, write },
    built: (name: string) => join(root, `dist/node/${name}.js`),
    build: () => spawnSync(process.execPath, ['-e', program], { cwd: root, encoding: 'utf8' }),
  };
}

test('a changed file is compiled without a check of types, a removed one leaves no output, and others stay', () => {
  const { root, write, built, build } = project();
  write('c', 'export {};');
  build();
  const before = ['b', 'c'].map((name) => statSync(built(name)).mtimeMs);
  write('a', "export const a: number = 'text';");
  rmSync(join(root, 'node/c.ts'));
  assert.equal(build().status, 0);
  assert.match(readFileSync(built('a'), 'utf8'), /a = 'text'/);
  assert.deepEqual([statSync(built('b')).mtimeMs, existsSync(built('c'))], [before[0], false]);
});

test('a syntax error fails each build until it is corrected', () => {
  const { write, build } = project();
  write('a', 'export const = ;');
  for (const { status, stdout } of [build(), build()])
    assert.deepEqual([status, /node\/a\.ts/.test(stdout)], [1, true]);
  write('a', 'export {};');
  assert.equal(build().status, 0);
});

test('watching repeats a run after a change', async (context) => {
  const { root, write } = project();
  const run = JSON.stringify(['-p', "fs.existsSync('node/new.ts')"]);
  const program = calling('test-build.mjs', `watch(${run})`);
  const watcher = spawn(process.execPath, ['-e', program], { cwd: root });
  context.after(() => watcher.kill());
  const results: string[] = [];
  for await (const line of createInterface({ input: watcher.stdout })) {
    if (line.startsWith('waiting')) write('new', '');
    else if (results.push(line) === 2) break;
  }
  assert.deepEqual(results, ['false', 'true']);
});
