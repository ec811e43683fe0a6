/** Checks the order inside the largest folders, for all imports: values, types and `import()`. */
import assert from 'node:assert/strict';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { repositoryRoot } from '../support/repository-root.ts';
import { allImports, type Import, sourcesBelow, storageExceptions } from './sources.ts';

/** Each entry imports only from itself and from the ones after it. Files that are not named come last. */
const ORDERS = {
  'storage/':
    'standby/ directory/ loss/ segments/ replicas/ raft/ messages/ reclaim/ bodies/ level-files/ database/'.split(' '),
  'cluster/': [
    ...['replicas/', 'membership/', 'raft-driver/', 'transport/', 'time/', 'replication/', 'raft/'],
    ...['policy-source.ts', 'metadata-client.ts', 'metadata/'],
  ],
  'node/broker/': [
    ...['broker.ts', 'budgets.ts', 'stored/', 'sessions/', 'dead-letter/', 'publishing/', 'topology/', 'exchange/'],
    ...[
      'peers/',
      'serving/',
      'leadership/',
      'proxy/',
      'calls/',
      'stream/',
      'front-end/',
      'alarms/',
      'queue/',
      'meters/',
      'base/',
    ],
  ],
  'node/broker/queue/': [
    ...[
      'registry.ts',
      'local-queue.ts',
      'requests.ts',
      'unusable-queue.ts',
      'inspection/',
      'delivery/',
      'lifecycle/',
      'contents/',
    ],
    ...[
      'deduplication/',
      'dead-letters/',
      'schedule/',
      'groups/',
      'requeue/',
      'publishes/',
      'bound-planner.ts',
      'consumers/',
    ],
    ...['contents-owner.ts', 'lanes/', 'context.ts', 'live-queue.ts', 'queue.ts', 'stream-types.ts', 'settings/'],
    ...['pager/', 'queue-share.ts', 'collections/'],
  ],
  'node/admin/': [
    ...['service/', 'reach/', 'declared/', 'audit/', 'method-kinds.ts', 'operations.ts'],
    ...['backup/', 'maintenance/', 'inspection/', 'node-parts.ts', 'definitions/', 'previews/'],
    ...['explain/', 'statistics/', 'messages/', 'replicas/', 'tables/', 'objects/', 'connection-operations.ts'],
    ...['parameters/', 'access/', 'records.ts', 'vhosts/', 'defaults/', 'peers/'],
  ],
};

/** The folders whose order the documentation shows. */
const IN_DOCUMENTATION = ['storage/', 'cluster/', 'node/broker/'];

function isAllowed(folder: string, order: readonly string[], [from, to]: Import): boolean {
  const rankOf = (path: string): number => {
    const index = order.findIndex((entry) => path.startsWith(folder + entry));
    return index === -1 ? order.length : index;
  };
  return rankOf(to) >= rankOf(from) || storageExceptions.has(`${from} -> ${to}`);
}

for (const [folder, order] of Object.entries(ORDERS)) {
  const files = sourcesBelow([folder]);

  test(`nothing in ${folder} imports from an earlier entry of its order`, () => {
    const imports = files.flatMap(allImports).filter(([, to]) => to.startsWith(folder));
    assert.ok(imports.length > 100, `${imports.length} imports`);
    assert.deepEqual(
      imports.filter((pair) => !isAllowed(folder, order, pair)),
      [],
    );
  });

  test(`the order of ${folder} has all its subfolders, and only entries that exist`, () => {
    const subfolders = new Set(files.flatMap(({ path }) => /^[^/]+\//.exec(path.slice(folder.length)) ?? []));
    assert.deepEqual([...subfolders].sort(), order.filter((entry) => entry.endsWith('/')).sort());
    for (const entry of order) assert.ok(existsSync(join(repositoryRoot, folder, entry)), entry);
  });

  if (!IN_DOCUMENTATION.includes(folder)) continue;
  test(`the table in the documentation has the order of ${folder}`, () => {
    const page = readFileSync(join(repositoryRoot, 'docs/internals/architecture.md'), 'utf8');
    const table = page.split(`The folders of \`${folder}\``)[1]!.split('\n\n')[1]!;
    const firstColumn = table.match(/^\|[^|]*/gm)!.join('');
    assert.deepEqual(firstColumn.match(/(?<=`)[a-z./-]+(?=`)/g), order);
  });
}

test('the check refuses an import from an earlier entry, also in a file that is not named', () => {
  for (const [from, to, expected] of [
    ['x/a/one.ts', 'x/a/deep/two.ts', true],
    ['x/a/one.ts', 'x/b.ts', true],
    ['x/b.ts', 'x/a/one.ts', false],
    ['x/c/one.ts', 'x/b.ts', false],
    ['x/c/one.ts', 'x/other.ts', true],
    ['x/other.ts', 'x/c/one.ts', false],
  ] as const) {
    assert.equal(isAllowed('x/', ['a/', 'b.ts', 'c/'], [from, to]), expected, `${from} -> ${to}`);
  }
});

test('code outside node/broker/queue reads the contents of a queue only through its inspector', () => {
  const users = sourcesBelow(['node']).filter(
    ({ code, text }) => /Queue/.test(text) && /\.contents\b|[{,] contents[,: ].*\} ?[=:] ?[^>]/.test(code),
  );
  const [inside, outside] = [true, false].map((isInside) =>
    users.map(({ path }) => path).filter((path) => path.startsWith('node/broker/queue/') === isInside),
  );
  assert.ok(inside!.length > 10, `the pattern finds only ${inside}`);
  assert.deepEqual(outside, []);
});
