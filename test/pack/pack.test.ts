/**
 * The package as users get it: packed, and installed in an empty folder. It declares its libraries and compiles
 * nothing. A message passes through its broker, TypeScript finds its declarations, and both programs start
 * and communicate.
 */
import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { before, test } from 'node:test';
import { brokenLinks } from '../support/broken-links.ts';
import { repositoryRoot } from '../support/repository-root.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';
import { usePrefixExchange } from './plugin-in-cluster.ts';
import { README, runReadmeJob } from './readme-job.ts';

const packagesMax = 124;
const stepTimeoutMs = 180_000;

const folder = temporaryFolder('pack');
const place = join(folder, 'place');
const installed = join(place, 'node_modules/warren-mq');
const example = join(place, 'prefix-exchange');
const quiet = ['--prefer-offline', '--no-audit', '--no-fund', '--loglevel=error'];
let tarball = '';

/**
 * Returns the environment without the variables that npm sets for the scripts of this project. The installed
 * package is another project.
 */
function environment(): NodeJS.ProcessEnv {
  const foreign = /^(npm_(package|lifecycle|config_local_prefix|command|execpath)|NODE_TEST_CONTEXT|INIT_CWD)/;
  return Object.fromEntries(Object.entries(process.env).filter(([name]) => !foreign.test(name)));
}

function run(cwd: string, command: string, args: readonly string[], variables: NodeJS.ProcessEnv = {}): string {
  return execFileSync(command, args, {
    cwd,
    encoding: 'utf8',
    env: { ...environment(), ...variables },
    timeout: stepTimeoutMs,
    stdio: ['ignore', 'pipe', 'pipe'],
  });
}

/** Returns the paths of all files in the package. */
function packedFiles(): readonly string[] {
  return readdirSync(installed, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile() && !entry.parentPath.startsWith(join(installed, 'node_modules')))
    .map((entry) =>
      join(entry.parentPath, entry.name)
        .slice(installed.length + 1)
        .replaceAll('\\', '/'),
    );
}

before(() => {
  assert.ok(existsSync(join(repositoryRoot, 'dist/types')), 'dist is not built: npm run build');
  const name = run(repositoryRoot, 'npm', ['pack', '--ignore-scripts', '--silent', '--pack-destination', folder]);
  tarball = join(folder, name.trim());
  mkdirSync(place);
  writeFileSync(join(place, 'package.json'), '{"name":"place","private":true,"type":"module"}');
  // Fails if a dependency does not support this version of Node.js.
  run(place, 'npm', ['install', ...quiet, '--engine-strict', tarball]);
  cpSync(join(installed, 'examples/plugins/prefix-exchange'), example, { recursive: true });
});

test(`the installation has at most ${packagesMax} packages and compiles nothing`, () => {
  const lock: unknown = JSON.parse(readFileSync(join(place, 'node_modules/.package-lock.json'), 'utf8'));
  assert.ok(typeof lock === 'object' && lock !== null && 'packages' in lock);
  const packages = Object.keys(Object(lock.packages)).map((path) => path.replace(/^node_modules\//, ''));
  assert.ok(packages.length <= packagesMax, `${packages.length} packages: ${packages.join(' ')}`);
  for (const name of ['classic-level', '@grpc/grpc-js', 'fastify', 'jose', 'prom-client', 'ws']) {
    assert.ok(packages.includes(name), `${name} is missing`);
  }
  for (const name of packages) {
    assert.ok(!existsSync(join(place, 'node_modules', name, 'build/Release')), `${name} was compiled`);
  }
});

test('the package contains programs, declarations, documentation, licences and files for operators, and nothing else', () => {
  const files = packedFiles();
  for (const name of [
    'LICENSE',
    'NOTICE',
    'README.md',
    'CHANGELOG.md',
    'SECURITY.md',
    'bin/warren',
    'bin/warrenctl',
    'deploy/demo/shop.mjs',
    'deploy/monitoring/alerts.yaml',
    'deploy/monitoring/grafana-dashboard.json',
    'deploy/monitoring/prometheus.yaml',
    'deploy/systemd/warren.service',
    'dist/lib/index.js',
    'dist/types/node/index.d.ts',
    'dist/licences/@coaty-consensus.raft.txt',
    'proto/peer/admin.proto',
  ]) {
    assert.ok(files.includes(name), `${name} is not in the package`);
  }
  const expected =
    /^(bin|deploy\/(demo|monitoring|systemd)|dist\/(lib|types|licences)|docs|examples|proto\/peer)\/|^(package\.json|deploy\/cluster\.mjs|dist\/sbom\.cdx\.json|bench\/.*\.(md|svg)|[A-Z]+(\.md)?)$/;
  assert.deepEqual(
    files.filter((name) => !expected.test(name)),
    [],
  );
  assert.deepEqual(
    files.filter((name) => /(^|\/)test\/|\.test\.|\.map$|__pycache__/.test(name)),
    [],
  );
});

test('only the raft library, the text decoder and the libraries of the web UI are bundled, and the SBOM lists them', () => {
  const { components } = JSON.parse(readFileSync(join(installed, 'dist/sbom.cdx.json'), 'utf8'));
  const { packages } = JSON.parse(readFileSync(join(repositoryRoot, 'package-lock.json'), 'utf8'));
  assert.deepEqual(
    components.map(({ purl }: { purl: string }) => decodeURIComponent(purl)),
    ['@coaty/consensus.raft', '@exodus/bytes', '@preact/signals', '@preact/signals-core', 'preact', 'uplot'].map(
      (name) => `pkg:npm/${name}@${packages[`node_modules/${name}`].version}`,
    ),
  );
});

test('the installed documentation has no broken link', () => {
  assert.deepEqual(brokenLinks(installed), []);
});

test("the README's commands install all programs and run its first example, and npm removes only these programs", async (context) => {
  const prefix = join(folder, 'global');
  const programs = join(prefix, 'bin');
  mkdirSync(programs, { recursive: true });
  writeFileSync(join(programs, 'rabbitmqadmin'), 'foreign');
  // This PATH hides a RabbitMQ that the machine may have.
  const others = join(folder, 'path');
  mkdirSync(others);
  for (const name of ['node', 'npm', 'sh', 'dirname']) {
    symlinkSync(run(folder, 'sh', ['-c', `command -v ${name}`]).trim(), join(others, name));
  }
  const variables = { PATH: `${programs}:${others}`, npm_config_prefix: prefix, npm_config_prefer_offline: 'true' };
  /** Returns the names of the programs afterwards. */
  const type = (script: string): readonly string[] => {
    run(folder, 'sh', ['-euc', script], variables);
    return readdirSync(programs);
  };
  const all = readdirSync(join(repositoryRoot, 'bin')).filter((name) => !name.endsWith('.mjs'));
  assert.deepEqual(type(/^ {4}npm pack\n(.*?)\n\n/ms.exec(README)![1]!), all);
  assert.deepEqual(type('warren link-tools --remove'), ['rabbitmqadmin', 'warren', 'warrenctl']);
  assert.deepEqual(type('warren link-tools'), all);
  assert.equal(run(folder, 'rabbitmqctl', ['version'], variables), '3.13.7\n');

  await context.test('a queue survives a killed node, and the advice of explain starts that node', (job) =>
    runReadmeJob(job, { ...environment(), ...variables }),
  );

  assert.deepEqual(type('npm uninstall -g warren-mq'), ['rabbitmqadmin']);
  assert.deepEqual(readdirSync(join(prefix, 'lib/node_modules')), []);
  assert.equal(readFileSync(join(programs, 'rabbitmqadmin'), 'utf8'), 'foreign');
});

test('a message passes through a broker of the installed package', () => {
  const program = `
    import { connect } from 'amqplib';
    import { startNode } from 'warren-mq';
    const broker = await startNode();
    const connection = await connect('amqp://guest:guest@127.0.0.1:' + broker.ports.amqp);
    const channel = await connection.createConfirmChannel();
    await channel.assertQueue('q');
    channel.sendToQueue('q', Buffer.from('hello'));
    await channel.waitForConfirms();
    const message = await channel.get('q', { noAck: true });
    await connection.close();
    await broker.stop();
    console.log(message.content.toString());
  `;
  assert.equal(run(place, process.execPath, ['--input-type=module', '-e', program]), 'hello\n');
});

test('the installed package serves the example page and the files that it refers to', () => {
  const program = `
    import { startNode } from 'warren-mq';
    const broker = await startNode({ mqtt: true });
    const url = 'http://127.0.0.1:' + broker.ports.webMqtt + '/examples/';
    const page = await (await fetch(url)).text();
    for (const [, name] of page.matchAll(/(?:src|href)="(.*?)"/g)) console.log((await fetch(new URL(name, url))).status);
    await broker.stop();
  `;
  assert.equal(run(place, process.execPath, ['--input-type=module', '-e', program]), '200\n'.repeat(3));
});

test("the package loads in a sandbox like Jest's, which has neither ES modules nor the real timers", () => {
  const program = `
    const __filename = require.resolve('warren-mq');
    const sandbox = { __filename, module: {}, require: (name) => process.getBuiltinModule(name) };
    vm.runInNewContext(fs.readFileSync(__filename, 'utf8'), sandbox);
    const { startNode } = sandbox.module.exports;
    startNode({ mqtt: true }).then(async (broker) => {
      await broker.stop();
      console.log(typeof broker.ports.mqtt, String(startNode === (await import('warren-mq')).startNode));
    });
  `;
  assert.equal(run(place, process.execPath, ['--input-type=commonjs', '-e', program]), 'number true\n');
});

test('TypeScript finds all declarations and checks code against them', () => {
  const tsc = join(repositoryRoot, 'node_modules/typescript/bin/tsc');
  const flags = [
    '--noEmit',
    '--strict',
    '--target',
    'ES2023',
    '--module',
    'NodeNext',
    '--types',
    'node',
    '--typeRoots',
    join(repositoryRoot, 'node_modules/@types'),
  ];
  const good = `import { startNode, type StartedNode } from 'warren-mq';
    const node: StartedNode = await startNode({ dataDir: 'd', log: 'info' });
    import type { Plugin } from 'warren-mq/plugin';
    const settings = { size: { type: 'integer', default: 1 } } as const;
    const plugin: Plugin<typeof settings> = { name: 'a', api: 1, settings, start: (host) => void host.settings.size.toFixed() };
    await startNode({ plugins: [plugin, 'rabbitmq_management'] });
    // @ts-expect-error
    export const newer: Plugin = { name: 'a', api: 2, start() {} };
    export const port: number = node.ports.amqp;
    // @ts-expect-error
    export const none: number = (await startNode({ config: { 'listeners.tcp': 'none' } })).ports.amqp;\n`;
  writeFileSync(join(place, 'good.ts'), good);
  run(place, process.execPath, [tsc, ...flags, '--allowJs', '--checkJs', 'good.ts', join(example, 'index.js')]);
  writeFileSync(join(place, 'bad.ts'), "import { startNode } from 'warren-mq';\nawait startNode({ port: 'x' });\n");
  assert.throws(
    () => run(place, process.execPath, [tsc, ...flags, 'bad.ts']),
    (error: unknown) => /bad\.ts\(2,19\).*'string' is not assignable to type 'number'/s.test(Object(error).stdout),
  );
});

test('the example plugin passes its own test, and routes in a cluster after npm has installed it', async (context) => {
  run(example, process.execPath, ['test.js']);
  run(example, process.execPath, ['--input-type=module', '-e', "import 'warren-mq/plugin';"]);
  const directory = join(folder, 'plugins');
  const packed = run(example, 'npm', ['pack', '--silent']).trim();
  run(example, 'npm', ['install', ...quiet, '--prefix', directory, `./${packed}`]);
  await usePrefixExchange(context, join(installed, 'bin/warren'), directory);
});

test('npx starts warren, and warrenctl communicates with it', async (context) => {
  assert.match(run(place, 'npx', ['warren', '--version']), /^warren \d+\.\d+\.\d+ \(RabbitMQ 3\.13\.7\)\n$/);
  assert.equal(run(place, 'npx', ['warrenctl', 'version']), '3.13.7\n');
  const dataDir = join(folder, 'data');
  const args = [join(installed, 'bin/warren'), '--data-dir', dataDir, '--port', '0'];
  const server = spawn(process.execPath, args, { cwd: place, env: environment(), stdio: ['ignore', 'pipe', 'ignore'] });
  context.after(() => server.kill('SIGKILL'));
  const [line]: unknown[] = await once(server.stdout, 'data', { signal: AbortSignal.timeout(stepTimeoutMs) });
  assert.match(String(line), /^Warren \d+\.\d+\.\d+ serves as rabbit@\S+: AMQP on port \d+, warrenctl on \d+/);
  const status = run(place, 'npx', ['warrenctl', '--data-dir', dataDir, 'status']);
  assert.match(status, /^Status of node rabbit@\S+ \.\.\.$/m);
  assert.match(status, /RabbitMQ version: 3\.13\.7/);
  run(place, 'npx', ['warrenctl', '--data-dir', dataDir, 'stop']);
  const code = server.exitCode ?? (await once(server, 'exit', { signal: AbortSignal.timeout(stepTimeoutMs) }))[0];
  assert.equal(code, 0);
});
