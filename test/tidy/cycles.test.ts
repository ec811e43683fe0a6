/**
 * Checks that shipped code has no circular imports of values. In each folder, the check compares the files and the
 * subfolders; a subfolder stands for everything below it. Imports of types and `import()` count only in `node/admin`
 * and `node/broker`.
 */
import assert from 'node:assert/strict';
import { posix } from 'node:path';
import { test } from 'node:test';
import { allImports, type Import, rooms, type SourceFile, sourcesBelow, storageExceptions } from './sources.ts';

test('the files and subfolders of a folder do not import each other in a circle', () => {
  const imports = sourcesBelow(rooms).flatMap(valueImports);
  assert.ok(imports.length > 1000, `${imports.length} imports`);
  assert.deepEqual(cyclesOf(imports.filter((pair) => !storageExceptions.has(pair.join(' -> ')))), []);
});

test('node/admin has no circle through types or import() either', () => {
  const imports = sourcesBelow(['node/admin']).flatMap(allImports);
  assert.ok(imports.length > 500, `${imports.length} imports`);
  assert.deepEqual(cyclesOf(imports), []);
});

/** The files of node/broker that may import the types of a file that uses them. */
const BACK_REFERENCES: readonly (readonly [from: string, to: string])[] = [
  // Exchanges and bindings form a graph, which `Matches` walks.
  ['exchange/binding exchange/matches', 'exchange/exchange'],
  // Parts of one object, which work on the state of their owner.
  ['queue/contents/eviction', 'queue/contents/contents'],
  ['proxy/remote-holders', 'proxy/queue-client'],
  // A client and the node of its leader call each other.
  ['proxy/remote-leader', 'proxy/queue-client'],
];

test('node/broker has no circle through types or import(), except the named ones', () => {
  const named = BACK_REFERENCES.flatMap(([files, to]) =>
    files.split(' ').map((from) => `node/broker/${from}.ts,node/broker/${to}.ts`),
  );
  const imports = sourcesBelow(['node/broker']).flatMap(allImports);
  for (const pair of named) assert.ok(imports.map(String).includes(pair), `${pair} is not needed`);
  assert.deepEqual(cyclesOf(imports.filter((pair) => !named.includes(String(pair)))), []);
});

test('the check finds a cycle between folders whose files form none', () => {
  const imports: readonly Import[] = [
    ['node/a/one.ts', 'node/b/two.ts'],
    ['node/b/three.ts', 'node/c.ts'],
    ['node/c.ts', 'node/a/four.ts'],
  ];
  assert.deepEqual(cyclesOf(imports), [imports.map((pair) => pair.join(' -> '))]);
  assert.deepEqual(cyclesOf(imports.slice(1)), []);
});

function valueImports({ path, text }: SourceFile): readonly Import[] {
  const matches = text.matchAll(/^(?:import|export) (?!type )(?:[^'"`;]*? from )?'(\.[^']+)'/gm);
  return Array.from(matches, ([, target = '']) => [path, posix.join(posix.dirname(path), target)]);
}

/** Returns cycles, each as a list of imports. Of several cycles that overlap, it may return only one. */
function cyclesOf(imports: readonly Import[]): readonly (readonly string[])[] {
  /** For each file or folder: the neighbours that it imports, each with one example. */
  const graph = new Map<string, Map<string, string>>();
  for (const pair of imports) {
    const [from, to] = neighboursOf(pair);
    graph.set(from, (graph.get(from) ?? new Map<string, string>()).set(to, pair.join(' -> ')));
  }
  const cycles: (readonly string[])[] = [];
  const done = new Set<string>();
  const visit = (entry: string, path: readonly string[], examples: readonly string[]): void => {
    if (path.includes(entry)) cycles.push(examples.slice(path.indexOf(entry)));
    if (path.includes(entry) || done.has(entry)) return;
    for (const [next, example] of graph.get(entry) ?? []) visit(next, [...path, entry], [...examples, example]);
    done.add(entry);
  };
  for (const entry of graph.keys()) visit(entry, [], []);
  return cycles;
}

/** Cuts both paths after the first name in which they differ: `node/a/x.ts` and `node/b.ts` give `node/a` and `node/b.ts`. */
function neighboursOf([from, to]: Import): Import {
  const [fromNames, toNames] = [from.split('/'), to.split('/')];
  const count = fromNames.findIndex((name, index) => name !== toNames[index]) + 1;
  return [fromNames.slice(0, count).join('/'), toNames.slice(0, count).join('/')];
}
