/** V8's flags are set only on the version of Node.js on which their effects are tested. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { test } from 'node:test';

for (const [version, isTuned] of [
  ['26.14.0', true],
  ['27.0.0', false],
] as const) {
  test(`a node starts on Node.js ${version} ${isTuned ? 'with' : 'without'} flags of V8`, () => {
    const script = `
      import { syncBuiltinESMExports } from 'node:module';
      import v8 from 'node:v8';
      const { setFlagsFromString } = v8;
      const seen = { isTuned: false, isStarted: false };
      v8.setFlagsFromString = (flags) => (seen.isTuned = true, setFlagsFromString(flags));
      syncBuiltinESMExports();
      Object.defineProperty(process.versions, 'node', { value: '${version}' });
      const tuning = await import(${JSON.stringify(new URL('../../node/host/v8-tuning.ts', import.meta.url).href)});
      await tuning.startTuned({ roomBytes: 1e9, neededBytes: 0, emptyCaches() {} }, async () => (seen.isStarted = true));
      tuning.useDefaults();
      console.log(JSON.stringify(seen));`;
    const { stdout, stderr } = spawnSync(process.execPath, ['--input-type=module', '-e', script], { encoding: 'utf8' });
    assert.equal(stderr, '');
    assert.deepEqual(JSON.parse(stdout), { isTuned, isStarted: true });
  });
}
