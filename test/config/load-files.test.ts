/**
 * Which configuration files are read, and that docs/reference/configuration.md is up to date.
 */

import assert from 'node:assert/strict';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { configurationDoc } from '../../node/config/configuration-doc.ts';
import { pluginSettings } from '../../node/wiring/built-in-plugins.ts';
import { loadConfigFiles } from '../support/config.ts';
import { repositoryRoot } from '../support/repository-root.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';

test('the content of a file decides whether it has the new or the classic format, not its name', () => {
  const folder = temporaryFolder('config');
  writeFileSync(join(folder, 'one.conf'), 'heartbeat = 5\n');
  writeFileSync(join(folder, 'two.conf'), '%% classic\n[{rabbit, [{heartbeat, 6}]}].');
  for (const [name, text] of [
    ['one.conf', '5'],
    ['two.conf', '6'],
  ] as const) {
    const { entries, problems } = loadConfigFiles(join(folder, name), {});
    assert.deepEqual(problems, []);
    assert.deepEqual(
      entries.map((entry) => entry.text),
      [text],
    );
  }
  const { files } = loadConfigFiles(null, { RABBITMQ_CONFIG_FILE: join(folder, 'one') });
  assert.deepEqual(files, [join(folder, 'one.conf')]);
  const folderRead = loadConfigFiles(null, { RABBITMQ_CONFIG_FILES: folder });
  assert.equal(folderRead.entries.length, 2);
});

test('a file may have more lines than a call can have arguments', () => {
  const folder = temporaryFolder('config');
  const path = join(folder, 'long.conf');
  writeFileSync(path, 'heartbeat = 5\nno key\n'.repeat(200_000));
  const { entries, problems } = loadConfigFiles(path, {});
  assert.deepEqual([entries.length, problems.length], [200_000, 200_000]);
});

test('a configuration file that was named but does not exist is an error', () => {
  const { problems } = loadConfigFiles('/nonexistent/warren.conf', {});
  assert.equal(problems.length, 1);
  assert.match(problems[0]!.text, /warren.conf cannot be read .*expected a configuration file/);
});

test('docs/reference/configuration.md matches the declarations', () => {
  const path = join(repositoryRoot, 'docs/reference/configuration.md');
  assert.ok(existsSync(path), 'docs/reference/configuration.md is missing; build writes it when it is there');
  assert.equal(readFileSync(path, 'utf8'), configurationDoc(pluginSettings));
});
