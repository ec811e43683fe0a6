/** Checks that the core does not depend on the built-in plugins. */
import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import { test } from 'node:test';
import { repositoryRoot } from '../support/repository-root.ts';
import { rooms, sourcesBelow } from './sources.ts';

const MQTT_FILES_MAX = 25;

test('only the list of built-in plugins imports a plugin from outside node/plugins', () => {
  const importers = sourcesBelow(rooms).filter(
    ({ path, imports }) =>
      !path.startsWith('node/plugins/') &&
      imports.some((target) => posix.join(posix.dirname(path), target).startsWith('node/plugins/')),
  );
  assert.deepEqual(
    importers.map(({ path }) => path),
    ['node/wiring/built-in-plugins.ts'],
  );
});

// The migration has to know each protocol of the old broker.
test(`at most ${MQTT_FILES_MAX} source files outside folders named mqtt or migration mention MQTT`, () => {
  const paths = rooms
    .flatMap((room) => readdirSync(join(repositoryRoot, room), { recursive: true, withFileTypes: true }))
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name).slice(repositoryRoot.length))
    .filter(
      (path) =>
        !/[/\\](mqtt|migration)[/\\]/.test(path) && /mqtt/i.test(readFileSync(join(repositoryRoot, path), 'utf8')),
    );
  assert.ok(paths.length > 0 && paths.length <= MQTT_FILES_MAX, `${paths.length} files:\n${paths.join('\n')}`);
});
