// Builds what the selected tests need, and repeats a run whenever a source file changes.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { allSteps, dist, sourceTimes, update } from './build-steps.mjs';

const watchIntervalMs = 300;
/** A test needs the steps if its code, or that of its helpers, matches the pattern. */
const needs = [
  { pattern: /node:child_process|dist\/lib|warren-mq|examples/, steps: ['program', 'licences'] },
  { pattern: /docs\/reference/, steps: ['manual'] },
  { pattern: /dist\/types/, steps: allSteps },
];

/** Builds what every test may use: the modules, and the pages that a node in the test's process serves. */
export function buildModules() {
  return update(['raft', 'pages']);
}

/** Builds the other parts that these files below dist/test use. */
export async function buildFor(files) {
  const folder = join(dist, 'test');
  const modules = new Set(files.map((file) => join(folder, file)));
  const steps = [];
  for (const module of modules) {
    if (!module.startsWith(folder) || !existsSync(module)) continue;
    const text = readFileSync(module, 'utf8');
    for (const need of needs) if (need.pattern.test(text)) steps.push(...need.steps);
    for (const [, target] of text.matchAll(/['"](\.[^'"]+\.js)['"]/g)) modules.add(join(dirname(module), target));
  }
  if (steps.length > 0) await update(steps);
}

/** Runs Node.js with `args`, and again after each change. It polls, because `fs.watch` misses files that editors replace. */
export async function watch(args) {
  let child;
  process.on('SIGTERM', () => {
    child.kill();
    process.exit(1);
  });
  for (;;) {
    const before = JSON.stringify(sourceTimes());
    child = spawn(process.execPath, args, { stdio: 'inherit' });
    await once(child, 'close');
    console.log('waiting for changes; press Ctrl-C to stop');
    while (JSON.stringify(sourceTimes()) === before) await delay(watchIntervalMs);
  }
}
