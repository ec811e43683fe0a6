// `warren cluster`: starts a cluster on this machine, for trying Warren out. `--help` lists the options. The packages
// contain this file and `demo/`, but no other file of this folder.
//
// Each node is a process with its own folder and free ports. When all nodes are ready, the script prints example
// commands. Ctrl-C stops the nodes, and SIGUSR2 (on Windows, the Enter key) restarts those that have exited. Running the
// script again with the same folder restores the cluster on the same peer ports.
//
// --demo adds the traffic of a shop (`demo/`) and four problems. It starts with new data, by default in a temporary
// folder that is deleted at the end.
//
// The ready file is written after each start and contains {nodes: [{nodeName, pid, cookieFile, ports}]}. Tests use
// --program to replace bin/warren.
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join, relative, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';

const ownProgram = fileURLToPath(new URL('../bin/warren', import.meta.url));
const isCheckout = existsSync(new URL('../node', import.meta.url));
// A checkout without the plugin refuses the settings of STOMP.
const hasStomp = !isCheckout || existsSync(new URL('../node/plugins/stomp', import.meta.url));
const isBuilt = (setting) => hasStomp || !/^(web_)?stomp\./.test(setting);
const isWindows = process.platform === 'win32';
const restartCommand = isWindows ? 'press Enter in the terminal of the cluster' : `kill -USR2 ${process.pid}`;
// On Windows, the time that the nodes get to stop after Ctrl-C.
const stopMsMax = 30_000;
// Windows refuses to replace a file that is open. This is the time that a reader gets to close it.
const replaceMsMax = 5000;
const nodesMax = 9;
// Interval of the notes about a node that is still starting.
const noteEveryMs = 20_000;
const pollMs = 50;
// The prefix of the settings of each HTTP listener, by its name in the ready file.
const httpServices = { management: 'management', prometheus: 'prometheus', webMqtt: 'web_mqtt', webStomp: 'web_stomp' };
// Peer ports must stay free while their nodes are down, so they are below the system's range of ephemeral ports. The
// process id separates clusters that start at the same time.
const firstPeerPort = 16_000 + (process.pid % 1000) * nodesMax;

const usage = `Usage: warren cluster [OPTION]...
       npm run cluster -- [OPTION]...    in a checkout

Starts a cluster on this machine. Ctrl-C stops it.

  --nodes N          number of nodes, 1 to ${nodesMax} (default: 3)
  --data-dir DIR     folder for the data of all nodes (default: ./cluster-data)
  --demo             adds the traffic of a shop and four problems; uses a temporary folder by default
  --set KEY=VALUE    a setting for every node; can be repeated
  --zones A,B,...    the zone of each node (node_tags.az)
  --ready-file FILE  receives the names, process ids and ports of the nodes as JSON
  --program FILE     runs this program for each node instead of warren
  -h, --help         shows this text`;

const values = readOptions();
if (values.help) {
  console.log(usage);
  process.exit(0);
}
const count = Number(values.nodes);
const nodesMin = values.demo ? 3 : 1;
if (!Number.isInteger(count) || count < nodesMin || count > nodesMax) {
  refuse(`--nodes ${values.nodes}: expected a number from ${nodesMin} to ${nodesMax}`);
}
const root = resolve(values['data-dir'] ?? (values.demo ? temporaryFolder() : './cluster-data'));
if (values.demo && existsSync(join(root, 'cluster.json')))
  refuse(`--demo: ${root} contains a cluster; expected a new folder`);
const shop = values.demo ? await import('./demo/shop.mjs') : null;
let currentNodes = [];
const children = new Map();
let isStopping = false;

for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => stop(0));
await main().catch((error) => {
  report(error);
  return stop(1);
});

function readOptions() {
  const options = {
    demo: { type: 'boolean', default: false },
    nodes: { type: 'string', default: '3' },
    'data-dir': { type: 'string' },
    set: { type: 'string', multiple: true, default: [] },
    zones: { type: 'string' },
    'ready-file': { type: 'string' },
    program: { type: 'string', default: ownProgram },
    help: { type: 'boolean', short: 'h', default: false },
  };
  try {
    return parseArgs({ options }).values;
  } catch (error) {
    return refuse(`${error.message}\n\n${usage}`); // expected: an unknown option, or a missing value
  }
}

function refuse(reason) {
  console.error(`cluster: ${reason}`);
  process.exit(64);
}

function report(error) {
  console.error(`cluster: ${error.message}`);
}

function temporaryFolder() {
  const folder = mkdtempSync(join(tmpdir(), 'warren-demo-'));
  process.on('exit', () => rmSync(folder, { recursive: true, force: true }));
  return folder;
}

async function main() {
  mkdirSync(root, { recursive: true });
  const plan = await planOf();
  const cookieFile = join(root, 'cookie');
  if (!existsSync(cookieFile)) writeFileSync(cookieFile, `${randomBytes(32).toString('hex')}\n`, { mode: 0o600 });
  for (const node of plan) start(node, plan, cookieFile);
  // A node that ends has failed, and the others may wait for it for ever.
  const nodes = await Promise.all(plan.map(async (node) => (await ready(node)) ?? stop(1)));
  if (isStopping) return;
  publish(nodes);
  const restart = () => void startAgain(plan, cookieFile).catch(report);
  if (isWindows) process.stdin.on('data', restart);
  else process.on('SIGUSR2', restart);
  if (values.demo) await startDemo(nodes);
  else explain(nodes);
}

async function startDemo(nodes) {
  const login = await shop.declareShop(nodes[0]);
  const last = children.get(nodes.at(-1).nodeName);
  last.kill('SIGKILL');
  await once(last, 'exit');
  shop.runShop(login, runningNodes);
  console.log(`A shop runs on a cluster of ${nodes.length}. Log in as guest with the password guest:

  http://127.0.0.1:${nodes[0].ports.management}/

The Overview leads to four problems and their fixes: a stuck consumer, a full queue, a wrong binding, and a node that
is down. The queue orders.dead has dead letters to browse and return.

  ${restartCommand}    starts the node again

Ctrl-C stops the demo.`);
}

function runningNodes() {
  return currentNodes.filter(({ nodeName }) => children.has(nodeName));
}

/** Deletes the data of nodes that were removed from the demo's cluster, because they can rejoin only without it. */
async function clearRemovedNodes(plan) {
  const members = await (await shop.callApi(runningNodes()[0], 'GET', 'nodes?columns=name')).json();
  for (const { name } of plan) {
    if (children.has(name) || members.some((member) => member.name === name)) continue;
    rmSync(folderOf(name), { recursive: true, force: true });
  }
}

function folderOf(nodeName) {
  return join(root, nodeName.split('@')[0]);
}

async function startAgain(plan, cookieFile) {
  // Wait briefly: the exit of a process may be reported after a signal that was sent later.
  await new Promise((resume) => setTimeout(resume, pollMs));
  if (values.demo) await clearRemovedNodes(plan).catch(report);
  const nodes = await Promise.all(plan.map((node) => startNodeAgain(node, plan, cookieFile)));
  publish(nodes.map((node, i) => node ?? currentNodes[i]));
}

/** A connection can take a former port before the node listens on it. The node then fails, and gets new ports. */
async function startNodeAgain(node, plan, cookieFile) {
  for (const ports of [await reusablePorts(node), {}]) {
    if (!isStopping && !children.has(node.name)) start(node, plan, cookieFile, ports);
    const child = children.get(node.name);
    const serving = await ready(node);
    if (serving !== null || child?.exitCode !== 1) return serving;
  }
  return null;
}

/**
 * Returns those previous ports of a node that are still free, so that browsers and clients find the node again after a
 * restart.
 */
async function reusablePorts({ name }) {
  const { ports } = currentNodes.find(({ nodeName }) => nodeName === name);
  const free = {};
  for (const service of ['amqp', 'webAmqp', 'httpPublish', 'mqtt', 'stomp', 'stream', ...Object.keys(httpServices)]) {
    if (ports[service] && (await isFree(ports[service]))) free[service] = ports[service];
  }
  return free;
}

function publish(nodes) {
  currentNodes = nodes;
  if (values['ready-file'] !== undefined) writeWhole(values['ready-file'], JSON.stringify({ nodes }));
}

/** Returns the names and peer ports of the nodes, reusing those of the previous run in this folder. */
async function planOf() {
  const file = join(root, 'cluster.json');
  const kept = existsSync(file) ? JSON.parse(readFileSync(file, 'utf8')) : [];
  const plan = kept.slice(0, count);
  for (let peerPort = firstPeerPort; plan.length < count; peerPort++) {
    if (plan.some((node) => node.peerPort === peerPort) || !(await isFree(peerPort))) continue;
    plan.push({ name: `warren${plan.length + 1}@localhost`, peerPort });
  }
  writeWhole(file, JSON.stringify(plan.length > kept.length ? plan : kept));
  return plan;
}

function isFree(port) {
  return new Promise((done) => {
    const server = createServer().once('error', () => done(false));
    server.listen(port, '127.0.0.1', () => server.close(() => done(true)));
  });
}

function start(node, plan, cookieFile, ports = {}) {
  const folder = folderOf(node.name);
  mkdirSync(folder, { recursive: true });
  rmSync(join(folder, 'ready.json'), { force: true });
  const zone = values.zones?.split(',')[plan.findIndex(({ name }) => name === node.name)];
  const settings = [
    ...plan.map(({ name, peerPort }, i) => `cluster_formation.classic_config.nodes.${i + 1}=${name}:${peerPort}`),
    `cluster.port=${node.peerPort}`,
    'cluster.interface=127.0.0.1',
    ...Object.entries(httpServices).flatMap(([service, prefix]) => [
      `${prefix}.tcp.ip=127.0.0.1`,
      `${prefix}.tcp.port=${ports[service] ?? 0}`,
    ]),
    ...['mqtt', 'stomp'].map((service) => `${service}.listeners.tcp.default=127.0.0.1:${ports[service] ?? 0}`),
    'web_amqp.tcp.ip=127.0.0.1',
    `web_amqp.tcp.port=${ports.webAmqp ?? 0}`,
    `stream.listeners.tcp.default=127.0.0.1:${ports.stream ?? 0}`,
    'warren.http_publish.ip=127.0.0.1',
    `warren.http_publish.port=${ports.httpPublish ?? 0}`,
    `cluster.start_command=${restartCommand}`,
    'log.console.level=warning',
    // The demo has no spare node. The long timeout prevents a busy machine from looking like a second node failure.
    ...(values.demo ? ['cluster.node_timeout=10000'] : []),
    ...(zone ? [`node_tags.az=${zone}`] : []),
    ...values.set,
  ];
  const address = `127.0.0.1:${ports.amqp ?? 0}`;
  const flags = ['--node-name', node.name, '--data-dir', folder, '--cookie-file', cookieFile, '--port', address];
  const words = [
    ...flags,
    '--ready-file',
    join(folder, 'ready.json'),
    ...settings.filter(isBuilt).flatMap((set) => ['--set', set]),
  ];
  const child = spawn(process.execPath, [values.program, ...words], { stdio: ['ignore', 'ignore', 'inherit'] });
  children.set(node.name, child);
  child.once('exit', (code, signal) => {
    children.delete(node.name);
    if (isStopping) return;
    console.error(`cluster: ${node.name} ended with ${signal ?? `code ${code}`}; the others go on`);
    if (children.size === 0) process.exit(1);
  });
}

/** Waits for a node as long as its process runs. Returns null if it ends before it serves clients. */
async function ready({ name }) {
  const file = join(folderOf(name), 'ready.json');
  let noteAt = Date.now() + noteEveryMs;
  while (!existsSync(file)) {
    if (!children.has(name)) {
      if (!isStopping) console.error(`cluster: ${name} does not serve; what it said stands above`);
      return null;
    }
    if (Date.now() > noteAt) {
      noteAt = Date.now() + noteEveryMs;
      console.error(`cluster: ${name} is still starting; on a busy machine, try --set cluster.node_timeout=30000`);
    }
    await new Promise((resume) => setTimeout(resume, pollMs));
  }
  const { nodeName, pid, cookieFile, ports } = JSON.parse(readFileSync(file, 'utf8'));
  return { nodeName, pid, cookieFile, ports };
}

/** Blocks while it waits, so that an older text cannot replace a newer one. */
function writeWhole(file, text) {
  writeFileSync(`${file}.part`, text);
  for (let waitedMs = 0; ; waitedMs += pollMs) {
    try {
      return renameSync(`${file}.part`, file);
    } catch (error) {
      if (!isWindows || waitedMs >= replaceMsMax) throw error; // a fault
    }
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, pollMs);
  }
}

function explain(nodes) {
  const [first] = nodes;
  const lines = nodes.map(
    ({ nodeName, pid, ports }) =>
      `  ${nodeName}: amqp://localhost:${ports.amqp}, mqtt://localhost:${ports.mqtt}, stomp://localhost:${ports.stomp}, http://127.0.0.1:${ports.management}, process ${pid}`,
  );
  console.log(`A cluster of ${nodes.length}, in ${root}:\n${lines.join('\n')}\n`);
  const kill = isWindows ? 'taskkill /f /pid' : 'kill -9';
  const control = `${commandOf('warrenctl')} --cookie-file ${first.cookieFile} --data-dir ${folderOf(first.nodeName)}`;
  console.log(`Its queues are there on every node, whichever you connect to. Things to try:

  ${control} cluster_status
  ${control} list_queues name pid messages state
  curl -u guest:guest http://127.0.0.1:${first.ports.management}/api/overview
  http://127.0.0.1:${first.ports.webStomp}/examples/ in a browser: STOMP and MQTT over WebSocket
  ${commandOf('warren')} perf --uri amqp://localhost:${first.ports.amqp} --duration 5
  ${kill} ${nodes.at(-1).pid}      a node dies: the others say so, and go on
  ${restartCommand}    it is started again

Ctrl-C stops all of them.`);
}

/** Returns what the user types to run one of Warren's programs. */
function commandOf(name) {
  if (isCheckout) return `${isWindows ? 'node ' : ''}${relative('.', join(ownProgram, '..', name))}`;
  return process.env.npm_command === 'exec' ? `npx ${name}` : name;
}

async function stop(code) {
  if (isStopping) return;
  isStopping = true;
  const all = [...children.values()];
  // On Windows, `kill` ends a process at once. Ctrl-C has reached the nodes too, because they share the console.
  const waitMs = isWindows && code === 0 ? stopMsMax : 0;
  for (const child of all) setTimeout(() => child.kill('SIGTERM'), waitMs);
  await Promise.all(all.map((child) => new Promise((done) => child.once('exit', done))));
  process.exit(code);
}
