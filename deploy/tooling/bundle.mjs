// Bundles the output of tsc into dist/lib, which is the code that runs and is published. Code that is loaded on demand
// gets its own chunks. The `dependencies` of package.json stay outside, and are loaded by the chunks that import them.
//
// Whitespace is removed, because V8 keeps the text of all loaded code in memory. Names are not shortened, so that stack
// traces stay readable.
import { readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { build } from 'esbuild';

const entryPoints = {
  index: 'dist/node/index.js',
  main: 'dist/node/main.js',
  plugin: 'dist/node/plugin-api/index.js',
  warrenctl: 'dist/node/host/warrenctl.js',
};
/** Every node loads this module and its imports. */
const core = 'dist/node/wiring/node.js';

// The raft library imports one constant from a file that would load a whole framework, and `debug` for a logger that
// Warren replaces.
const leftOut = {
  name: 'left-out',
  setup(build) {
    build.onLoad({ filter: /non-ported[\\/]raft-controller\.js$/ }, () => ({
      contents: 'module.exports = { emptyRaftData: null };',
    }));
    build.onLoad({ filter: /port-prefill\.js$/ }, () => ({ contents: '' }));
    build.onResolve({ filter: /^debug$/ }, ({ path }) => ({ path, namespace: 'left-out' }));
    build.onLoad({ filter: /.*/, namespace: 'left-out' }, () => ({
      contents: 'module.exports = () => ({ extend: () => () => {} });',
    }));
  },
};

// Loads these modules with `require`, because `import` needs more time and memory:
// - It parses a CommonJS package a second time, to find its exports.
// - It evaluates all exports of a built-in module. Since Node.js 22, those of node:http load a WebSocket client.
function required(names) {
  return {
    name: 'required',
    setup(build) {
      build.onResolve({ filter: /^[^.]/ }, ({ path, kind }) =>
        kind === 'import-statement' && names.includes(path) ? { path, namespace: 'required' } : null,
      );
      build.onLoad({ filter: /.*/, namespace: 'required' }, ({ path }) => ({
        contents: `module.exports = require('${path}');`,
      }));
    },
  };
}

/** Writes dist/lib, and returns the paths of the sources. */
export async function bundle(root) {
  const { dependencies } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  const manifestOf = (name) => JSON.parse(readFileSync(join(root, 'node_modules', name, 'package.json'), 'utf8'));
  const commonJs = Object.keys(dependencies).filter((name) => manifestOf(name).type !== 'module');
  const options = {
    absWorkingDir: root,
    entryPoints,
    outdir: 'dist/lib',
    bundle: true,
    splitting: true,
    chunkNames: 'chunk-[hash]',
    platform: 'node',
    format: 'esm',
    target: 'node20',
    external: Object.keys(dependencies),
    minifyWhitespace: true,
    lineLimit: 120,
    legalComments: 'eof',
    logLevel: 'warning',
    metafile: true,
    banner: {
      js: "import { createRequire as bundleRequire } from 'node:module'; const require = bundleRequire(import.meta.url);",
    },
    plugins: [leftOut, required(['node:http', ...commonJs])],
  };
  const { inputs } = (await build({ ...options, write: false, logLevel: 'error' })).metafile;
  await build({ ...options, plugins: [...options.plugins, undividedCore(root, inputs)] });
  return Object.keys(inputs);
}

// esbuild does not know that the core is already loaded when a node loads a module on demand. It would cut the core into
// more than a hundred chunks, one for each combination of users, and each chunk slows down the start. With this plugin,
// these modules import the whole core, so that it stays in one piece.
function undividedCore(root, inputs) {
  const isStatic = ({ kind }) => kind !== 'dynamic-import';
  // warrenctl reads the list of plugins, but loads only their commands.
  const isLoadedByWarrenctl = (edge) => isStatic(edge) || !/\/plugins\/(?!.*\/commands\.js)/.test(edge.path);
  const excluded = new Set([
    ...reachable(inputs, [entryPoints.main, entryPoints.index], isStatic), // the import would be circular
    ...reachable(inputs, [entryPoints.warrenctl], isLoadedByWarrenctl), // it does not need the core
  ]);
  const onDemand = Object.values(inputs)
    .flatMap(({ imports }) => imports)
    .filter((edge) => !isStatic(edge) && !excluded.has(edge.path));
  const files = new Set(onDemand.map(({ path }) => resolve(root, path)));
  const statement = `import ${JSON.stringify(join(root, core))};`;
  return {
    name: 'undivided-core',
    setup(build) {
      build.onLoad({ filter: /\.js$/ }, ({ path }) =>
        files.has(path) ? { contents: `${readFileSync(path, 'utf8')}\n${statement}` } : null,
      );
    },
  };
}

function reachable(inputs, starts, isFollowed) {
  const found = new Set(starts);
  for (const path of found) {
    for (const edge of inputs[path]?.imports ?? []) if (isFollowed(edge)) found.add(edge.path);
  }
  return found;
}
