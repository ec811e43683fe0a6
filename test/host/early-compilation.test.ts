/** Checks that V8 still obeys the flags for its compiler at run time, which is undocumented. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { test } from 'node:test';

test('a function is optimised after less than half of the usual calls', () => {
  const script = `
    import { compileEarly } from ${JSON.stringify(new URL('../../node/host/early-compilation.ts', import.meta.url).href)};
    const callsUntilOptimised = (field) => {
      const read = new Function('it', 'return it.' + field + ' + it.other');
      let calls = 0;
      while (!%ActiveTierIsMaglev(read) && calls < 10_000) read({ [field]: calls++, other: 1 });
      return calls;
    };
    const usual = callsUntilOptimised('first');
    compileEarly();
    console.log(JSON.stringify([usual, callsUntilOptimised('second')]));`;
  const flags = ['--allow-natives-syntax', '--no-concurrent-recompilation', '--no-use-osr', '--input-type=module'];
  const { stdout, stderr } = spawnSync(process.execPath, [...flags, '-e', script], { encoding: 'utf8' });
  assert.equal(stderr, '');
  const [usual, early] = JSON.parse(stdout);
  assert.ok(early < usual / 2, `after ${early} calls instead of ${usual}`);
});
