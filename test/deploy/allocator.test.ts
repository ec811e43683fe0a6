/** start-warren uses jemalloc only if that library works, and the operator has not decided otherwise. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { repositoryRoot } from '../support/repository-root.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';

/** Any library of this process can stand in for jemalloc. */
const maps = process.platform === 'linux' ? readFileSync('/proc/self/maps', 'utf8') : '';
const library = /\/\S*\/libm\.so\.6$/m.exec(maps)?.[0];
const skip = library === undefined && 'needs Linux with glibc';

for (const [title, isWorking, variables, expected] of [
  ['preloads a working library', true, {}, 'libjemalloc.so.2 background_thread:true,max_background_threads:1'],
  ['keeps the options of the operator', true, { MALLOC_CONF: 'narenas:1' }, 'libjemalloc.so.2 narenas:1'],
  ['keeps an empty LD_PRELOAD', true, { LD_PRELOAD: '' }, ''],
  ['silently ignores a library that cannot be loaded', false, {}, ''],
] as const) {
  test(`start-warren ${title}`, { skip }, () => {
    const folder = temporaryFolder('allocator');
    if (isWorking) symlinkSync(library!, join(folder, 'libjemalloc.so.2'));
    else writeFileSync(join(folder, 'libjemalloc.so.2'), '');
    const script = '. deploy/tooling/allocator.sh; echo $(printenv LD_PRELOAD MALLOC_CONF)';
    const env = { PATH: process.env.PATH, LD_LIBRARY_PATH: folder, ...variables };
    const { stdout, stderr } = spawnSync('sh', ['-euc', script], { cwd: repositoryRoot, env, encoding: 'utf8' });
    assert.deepEqual([stdout, stderr], [`${expected}\n`, '']);
  });
}
