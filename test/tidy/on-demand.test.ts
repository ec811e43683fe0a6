/** Checks that the start of a node does not load the code that plugins load on demand. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import { test } from 'node:test';
import { repositoryRoot } from '../support/repository-root.ts';

/** Neither `import type` nor `import()` matches. */
const STATIC_IMPORT = /^(?:import|export) (?!type )[^;']* from '(\.[^']+)';/gm;
const ON_DEMAND = /^node\/plugins\/[^/]+\/((?!interfaces\/)[^/]+\/|(start|site|routes|commands|scraper|service)\.ts)/;

test("a start loads no plugin's subfolders, routes, commands or services", () => {
  const loaded = new Set(['node/main.ts', 'node/index.ts']);
  // The loop also visits the files that it adds.
  for (const path of loaded) {
    for (const [, name] of readFileSync(join(repositoryRoot, path), 'utf8').matchAll(STATIC_IMPORT)) {
      loaded.add(posix.join(posix.dirname(path), name!));
    }
  }
  assert.ok(loaded.has('node/plugins/mqtt/plugin.ts'));
  assert.deepEqual(
    [...loaded].filter((path) => ON_DEMAND.test(path)),
    [],
  );
});
