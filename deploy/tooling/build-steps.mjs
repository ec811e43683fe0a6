// The steps that build dist/. Each step returns the files that it has read. dist/inputs.json keeps their modification
// times, and a step runs again only if one of them has changed. No step checks types: `npm run check` does that.
//
// The installed packages are imported on demand, because loading them takes longer than compiling a file.
import { spawnSync } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { gzipSync } from 'node:zlib';

const root = fileURLToPath(new URL('../..', import.meta.url));
export const dist = join(root, 'dist');
const uiSources = 'node/plugins/management/ui';
const recordFile = join(dist, 'inputs.json');
const sourceFolders = ['proto', 'storage', 'cluster', 'node', 'test', 'bench'];
/** A change of one of these files makes everything outdated. */
const configuration = [
  'package.json',
  'package-lock.json',
  'tsconfig.json',
  'deploy/tooling/build-steps.mjs',
  'deploy/tooling/bundle.mjs',
];

/** Each step may use the output of earlier ones, and of `compile`. */
const steps = {
  raft: async () => (await import('./bundle.mjs')).bundleRaft(root),
  pages: bundlePages,
  program: bundleProgram,
  licences: describeBundledPackages,
  manual: writeGeneratedDocs,
  declarations: publishDeclarations,
};
export const allSteps = Object.keys(steps);

/** Compiles the changed sources, and runs those of the named steps that are outdated. */
export async function update(names) {
  // These times are read first, so that a file edited during the build counts as changed.
  const sources = sourceTimes();
  const timeOf = (path) => sources[path] ?? modifiedAt(path);
  const timesOf = (paths) => Object.fromEntries(paths.map((path) => [path, timeOf(path)]));
  const isCurrent = (inputs) =>
    inputs !== undefined && Object.keys(inputs).every((path) => timeOf(path) === inputs[path]);
  const save = () => writeFileSync(recordFile, JSON.stringify(record));

  let record = readRecord();
  if (!isCurrent(record.configuration)) {
    rmSync(dist, { recursive: true, force: true });
    mkdirSync(dist);
    record = { configuration: timesOf(configuration), sources: {} };
  }
  const changed = Object.keys({ ...record.sources, ...sources }).filter(
    (path) => sources[path] !== record.sources[path],
  );
  if (changed.length > 0) {
    // If the compiler fails, the next build must still know which files may have an output.
    for (const path of changed) record.sources[path] = 0;
    save();
    compile(changed);
    record.sources = sources;
    save();
  }
  for (const name of allSteps) {
    if (!names.includes(name) || isCurrent(record[name])) continue;
    const inputs = await steps[name](record);
    record[name] = timesOf(inputs.map((path) => relative(root, resolve(root, path)).replaceAll('\\', '/')));
    save();
  }
}

/** Returns the modification time of each source file, by its path. */
export function sourceTimes() {
  const times = {};
  const visit = (folder) => {
    for (const entry of readdirSync(join(root, folder), { withFileTypes: true })) {
      const path = `${folder}/${entry.name}`;
      if (entry.isDirectory()) visit(path);
      else if (/^[^.].*\.(tsx?|proto|css|html)$/.test(entry.name)) times[path] = modifiedAt(path);
    }
  };
  for (const folder of sourceFolders) if (existsSync(join(root, folder))) visit(folder);
  return times;
}

function modifiedAt(path) {
  return statSync(join(root, path), { throwIfNoEntry: false })?.mtimeMs ?? 0;
}

function readRecord() {
  try {
    return JSON.parse(readFileSync(recordFile, 'utf8'));
  } catch {
    return {}; // expected: the first build, or an interrupted one
  }
}

// Writes one file for each of the sources, or removes it if the source is gone.
function compile(paths) {
  const modules = [];
  for (const path of paths) {
    if (!existsSync(join(root, path))) {
      for (const ending of ['.js', '.js.map']) rmSync(join(dist, path.replace(/\.ts$/, ending)), { force: true });
    } else if (path.endsWith('.proto')) cpSync(join(root, path), join(dist, path));
    else if (path.endsWith('.ts')) modules.push(path);
  }
  if (modules.length > 0) runCompiler(modules, { noResolve: true, declaration: false, types: [] });
}

function runCompiler(paths, options) {
  const project = join(dist, 'project.json');
  const files = paths.map((path) => `../${path}`);
  const compilerOptions = { noCheck: true, ...options };
  writeFileSync(project, JSON.stringify({ extends: '../tsconfig.json', compilerOptions, include: [], files }));
  const { status } = spawnSync(process.execPath, [join(root, 'node_modules/typescript/bin/tsc'), '-p', project], {
    stdio: 'inherit',
  });
  if (status === 0) return;
  console.error('build: the sources do not compile, see above');
  process.exit(1);
}

async function bundleProgram() {
  const { bundle } = await import('./bundle.mjs');
  const [folder, wrapper] = [join(dist, 'lib'), 'node/host/index.cjs'];
  cpSync(join(root, wrapper), join(folder, 'index.cjs'));
  for (const name of readdirSync(folder)) if (name.endsWith('.js')) rmSync(join(folder, name));
  return [wrapper, ...(await bundle(root))];
}

// Writes the files that node/plugins/management/routes/ui.ts and node/network/websocket/example-page.ts serve.
async function bundlePages() {
  const [folder, outDir] = [join(root, uiSources), join(dist, 'lib/ui')];
  const modules = [
    ...(await bundlePage(folder, outDir)),
    ...(await bundlePage(join(folder, 'examples'), join(dist, 'lib/examples'))),
  ];
  for (const name of readdirSync(join(outDir, 'assets'))) {
    const file = join(outDir, 'assets', name);
    writeFileSync(`${file}.gz`, gzipSync(readFileSync(file), { level: 9 }));
  }
  // Vite also names modules of its own, and leaves out images and imported styles.
  const files = readdirSync(folder, { recursive: true }).map((name) => join(folder, name));
  return [...modules.filter((path) => existsSync(path)), ...files];
}

async function bundlePage(folder, outDir) {
  const vite = await import('vite');
  const { output } = await vite.build({
    root: folder,
    base: './',
    configFile: false,
    logLevel: 'warn',
    build: {
      outDir,
      emptyOutDir: true,
      // The first browser versions that support the CSS function light-dark() and alternative text for `content`.
      target: ['chrome123', 'firefox128', 'safari17.5'],
      modulePreload: false,
      rollupOptions: { output: { entryFileNames: 'assets/[name].js', assetFileNames: 'assets/[name][extname]' } },
    },
  });
  return output.flatMap((file) => file.moduleIds ?? []);
}

function describeBundledPackages({ raft, pages, program }) {
  const inputs = Object.keys({ ...raft, ...pages, ...program });
  const packages = packagesOf(inputs);
  noteLicences(packages);
  writeSbom(packages);
  return ['NOTICE', ...inputs];
}

function packagesOf(inputs) {
  const packages = new Set();
  for (const input of inputs) {
    const name = /.*node_modules\/((?:@[^/]+\/)?[^/]+)\//.exec(input)?.[1];
    if (name !== undefined) packages.add(name);
  }
  return [...packages].sort();
}

function manifestIn(folder) {
  return JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'));
}

// Copies the licences of the bundled packages, and checks that NOTICE names each package.
function noteLicences(packages) {
  const folder = join(dist, 'licences');
  const notice = readFileSync(join(root, 'NOTICE'), 'utf8');
  rmSync(folder, { recursive: true, force: true });
  mkdirSync(folder);
  for (const name of packages) {
    const from = join(root, 'node_modules', name);
    const texts = readdirSync(from).filter((entry) => /^(licen[cs]e|notice|copying)/i.test(entry));
    const { version, license } = manifestIn(from);
    if (!notice.includes(name)) throw new Error(`build: ${name} is bundled and NOTICE does not name it`);
    if (texts.length === 0) throw new Error(`build: ${name} is bundled and has no licence text`);
    const head = `${name} ${version} (${license}), bundled into dist/lib\n`;
    const body = texts.map((entry) => readFileSync(join(from, entry), 'utf8')).join('\n');
    writeFileSync(join(folder, `${name.replace('/', '-')}.txt`), `${head}\n${body}`);
  }
}

// Lists the bundled packages in the format CycloneDX. Scanners find all other packages in node_modules.
function writeSbom(packages) {
  const componentOf = (type, { name, version, license }) => {
    const purl = `pkg:npm/${name.replace('@', '%40')}@${version}`;
    return { type, 'bom-ref': purl, name, version, purl, licenses: [{ expression: license }] };
  };
  const sbom = {
    bomFormat: 'CycloneDX',
    specVersion: '1.5',
    version: 1,
    metadata: { component: componentOf('application', manifestIn(root)) },
    components: packages.map((name) => componentOf('library', manifestIn(join(root, 'node_modules', name)))),
  };
  writeFileSync(join(dist, 'sbom.cdx.json'), `${JSON.stringify(sbom, null, 2)}\n`);
}

// Writes the type declarations that are reachable from the entry of the package.
function publishDeclarations() {
  const [all, published] = [join(dist, 'declarations'), join(dist, 'types')];
  runCompiler(['node/index.ts'], { emitDeclarationOnly: true, outDir: all });
  rmSync(published, { recursive: true, force: true });
  const files = new Set([join('node', 'index.d.ts')]);
  for (const file of files) {
    cpSync(join(all, file), join(published, file));
    const imports = readFileSync(join(all, file), 'utf8').matchAll(/(?:from|import\()\s*['"](\.[^'"]+)['"]/g);
    for (const [, target] of imports) files.add(join(dirname(file), target.replace(/\.[jt]s$/, '.d.ts')));
  }
  rmSync(all, { recursive: true });
  return [...files].map((file) => file.replace(/\.d\.ts$/, '.ts'));
}

async function writeGeneratedDocs({ sources }) {
  const built = (module) => import(new URL(`../../dist/node/${module}.js`, import.meta.url).href);
  const { pluginSettings } = await built('wiring/built-in-plugins');
  const { startNode } = await built('index');
  const pages = {
    'docs/reference/configuration.md': await (await built('config/configuration-doc')).configurationDoc(pluginSettings),
    'docs/reference/queue-arguments.md': await (await built('wiring/queue-arguments-doc')).queueArgumentsDoc(),
    'docs/reference/commands.md': await (await built('wiring/commands-doc')).commandsDoc(startNode),
  };
  for (const [page, content] of Object.entries(pages)) {
    const target = join(root, page);
    if (existsSync(target) && readFileSync(target, 'utf8') !== content) writeFileSync(target, content);
  }
  return [...Object.keys(pages), ...Object.keys(sources).filter((path) => !path.startsWith('test/'))];
}
