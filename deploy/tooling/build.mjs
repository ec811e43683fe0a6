// Builds dist/. tsc compiles every file, for the tests and the type declarations. bundle.mjs bundles the result into
// dist/lib. Vite bundles the web UI into dist/lib/ui and the example page into dist/lib/examples. The build also writes
// the declarations of the embedding API, the licences and the SBOM of the bundled packages, and a time stamp for
// setup.mjs.
import { execFileSync } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { gzipSync } from 'node:zlib';
import { readOptions } from './options.mjs';

readOptions('npm run build\nDeletes dist/ and builds it again.');
// These modules need the installed packages; `--help` does not.
const [vite, { bundle }] = await Promise.all([import('vite'), import('./bundle.mjs')]);

const root = fileURLToPath(new URL('../..', import.meta.url));
const dist = join(root, 'dist');
const uiSources = join(root, 'node/plugins/management/ui');

const startedAt = new Date();
rmSync(dist, { recursive: true, force: true });
compile();
copyProto();
const bundled = packagesOf([...(await bundle(root)), ...(await bundleUi()), ...(await bundleExamples())]);
noteLicences(bundled);
writeSbom(bundled);
cpSync(join(root, 'node/host/index.cjs'), join(dist, 'lib/index.cjs'));
publishDeclarations('node/index.d.ts');
const { pluginSettings } = await import('../../dist/node/wiring/built-in-plugins.js');
await writeDoc(
  'docs/reference/configuration.md',
  'node/config/configuration-doc.js',
  'configurationDoc',
  pluginSettings,
);
await writeDoc('docs/reference/queue-arguments.md', 'node/wiring/queue-arguments-doc.js', 'queueArgumentsDoc');
const { startNode } = await import('../../dist/node/index.js');
await writeDoc('docs/reference/commands.md', 'node/wiring/commands-doc.js', 'commandsDoc', startNode);
// The stamp has the start time of the build, so that a file edited during the build counts as newer.
writeFileSync(join(dist, 'stamp'), `${startedAt.toISOString()}\n`);
utimesSync(join(dist, 'stamp'), startedAt, startedAt);

function compile() {
  try {
    for (const project of [root, uiSources]) {
      execFileSync(process.execPath, [join(root, 'node_modules/typescript/bin/tsc'), '-p', project], {
        stdio: 'inherit',
      });
    }
  } catch {
    console.error('build: the sources do not compile, see above');
    process.exit(1);
  }
}

// Copies the .proto files next to the output of tsc. The bundle reads them from the source folder.
function copyProto() {
  mkdirSync(join(dist, 'proto/peer'), { recursive: true });
  for (const name of readdirSync(join(root, 'proto/peer'))) {
    if (name.endsWith('.proto')) cpSync(join(root, 'proto/peer', name), join(dist, 'proto/peer', name));
  }
}

// Writes the files that node/plugins/management/routes/ui.ts serves. Returns the paths of the sources.
async function bundleUi() {
  const outDir = join(dist, 'lib/ui');
  const sources = await bundlePage(uiSources, outDir);
  for (const name of readdirSync(join(outDir, 'assets'))) {
    const file = join(outDir, 'assets', name);
    writeFileSync(`${file}.gz`, gzipSync(readFileSync(file), { level: 9 }));
  }
  return sources;
}

// Writes the files that node/network/websocket/example-page.ts serves. Returns the paths of the sources.
function bundleExamples() {
  return bundlePage(join(uiSources, 'examples'), join(dist, 'lib/examples'));
}

async function bundlePage(folder, outDir) {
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

function packagesOf(inputs) {
  const packages = new Set();
  for (const input of inputs) {
    const name = /.*node_modules\/((?:@[^/]+\/)?[^/]+)\//.exec(input.replaceAll('\\', '/'))?.[1];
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
  mkdirSync(folder, { recursive: true });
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

// Copies the type declarations that are reachable from `entry`.
function publishDeclarations(entry) {
  const waiting = [entry];
  const seen = new Set(waiting);
  for (let file = waiting.pop(); file !== undefined; file = waiting.pop()) {
    const text = readFileSync(join(dist, file), 'utf8').replace(/^\/\/# sourceMappingURL=.*\n?/m, '');
    mkdirSync(dirname(join(dist, 'types', file)), { recursive: true });
    writeFileSync(join(dist, 'types', file), text);
    for (const [, target] of text.matchAll(/(?:from|import\()\s*['"](\.[^'"]+)['"]/g)) {
      const path = relative(dist, join(dist, dirname(file), target.replace(/\.[jt]s$/, '.d.ts')));
      if (!seen.has(path)) waiting.push(path);
      seen.add(path);
    }
  }
}

// Generates a page of the documentation with the function `name` of a built module.
async function writeDoc(page, module, name, ...parameters) {
  const target = join(root, page);
  const content = await (await import(new URL(`../../dist/${module}`, import.meta.url).href))[name](...parameters);
  if (existsSync(target) && readFileSync(target, 'utf8') !== content) writeFileSync(target, content);
}
