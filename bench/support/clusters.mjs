// Clusters of local nodes: Warren by deploy/cluster.mjs, RabbitMQ by its own peer discovery, with one cookie
// and one epmd. In: a Workshop and the number of nodes. Out: the client ports in the order of the nodes, and
// their pids. `discard()` stops and deletes everything.
import { execFile } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { GrpcLink } from '../../node/cli/grpc-link.ts';
import { runCli } from '../../node/cli/run.ts';
import { findRabbitServer, RabbitNode, WarrenNode } from './broker-node.mjs';
import { findFreePort, waitUntilServing } from './serving.mjs';
import { findDescendant, isRunning, killPid } from './workshop.mjs';

const startMsMax = 120_000;
const pollMs = 50;
const run = promisify(execFile);

class WarrenCluster {
  name = 'warren';
  title = 'Warren';
  static missing = WarrenNode.missing;
  /** Additional settings of all nodes, as `key=value`. */
  settings = [];
  /** Additional environment variables of all nodes. */
  variables = {};
  /** The script to run instead of bin/warren. */
  program = null;
  /** If true, the signals of the terminal do not reach the nodes. */
  isDetached = false;
  /** If set, it gets each line of the logs instead of standard error. */
  onLogLine = null;
  #child = null;
  #endedWith = null;

  constructor(workshop, count) {
    this.workshop = workshop;
    this.count = count;
    this.folder = workshop.makeFolder('warren-cluster');
    /** A directory outside `folder` is kept by `discard`. */
    this.dataDir = join(this.folder, 'data');
  }

  /** After `stop`, this is a restart. The client ports change. */
  async start() {
    this.readyFile = join(this.folder, 'ready.json');
    rmSync(this.readyFile, { force: true });
    this.#endedWith = null;
    const place = ['--data-dir', this.dataDir, '--ready-file', this.readyFile];
    if (this.program !== null) place.push('--program', this.program);
    const words = ['--nodes', String(this.count), ...place, ...this.settings.flatMap((each) => ['--set', each])];
    const script = join(WarrenNode.checkout, 'deploy/cluster.mjs');
    const child = this.workshop.start(WarrenNode.executable, [script, ...words], {
      stdio: ['ignore', 'ignore', this.onLogLine === null ? 'inherit' : 'pipe'],
      env: { ...process.env, ...this.variables },
      detached: this.isDetached,
    });
    this.#child = child;
    if (this.onLogLine !== null) createInterface(child.stderr).on('line', (line) => this.onLogLine(line));
    child.ended.then((status) => (this.#endedWith = status));
    await this.#ready();
  }

  async #ready() {
    while (!existsSync(this.readyFile)) {
      if (this.#endedWith !== null) throw new Error(`the cluster ended with ${this.#endedWith} before it was ready`);
      await sleep(pollMs);
    }
    const { nodes } = JSON.parse(readFileSync(this.readyFile, 'utf8'));
    this.nodes = nodes;
    this.ports = nodes.map(({ ports }) => ports.amqp);
    this.pids = nodes.map(({ pid }) => pid);
  }

  async stopNode(index, signal) {
    killPid(this.pids[index], signal);
    // A large process is a zombie for some time before its parent learns of its end.
    while (existsSync(`/proc/${this.pids[index]}`)) await sleep(pollMs);
  }

  /** Restarts the nodes that were killed. Their client ports change. */
  async startAgain() {
    rmSync(this.readyFile);
    this.#child.kill('SIGUSR2');
    await this.#ready();
  }

  /** Returns the index of the node that leads the metadata log. */
  async controller() {
    for (let index = 0; index < this.count; index++) {
      if (/\bleader\b/.test(await this.control(index, 'metadata_store_status'))) return index;
    }
    throw new Error('the cluster has no controller');
  }

  /** Returns the sum of each metric over all nodes and labels. */
  async sumsOf(names) {
    const urls = this.nodes.map(({ ports }) => `http://127.0.0.1:${ports.prometheus}/metrics`);
    const lines = (await Promise.all(urls.map(async (url) => (await fetch(url)).text()))).join('\n').split('\n');
    return names.map((name) => {
      const samples = lines.filter((line) => line.split(/[{ ]/)[0] === name);
      if (samples.length === 0) throw new Error(`the nodes have no metric ${name}`);
      return samples.reduce((sum, line) => sum + Number(line.split(' ').at(-1)), 0);
    });
  }

  /** @param definition the policy as JSON */
  async setPolicy(name, pattern, definition) {
    await this.control(0, 'set_policy', name, pattern, definition);
  }

  /**
   * Returns the output of `warrenctl -q` for a node. It runs in this process, because starting another one
   * each time would disturb the measurement.
   */
  async control(index, ...words) {
    const { cookieFile, ports } = this.nodes[index];
    let out = '';
    let said = '';
    const world = {
      environment: {},
      hostName: 'localhost',
      writeOut: (text) => (out += text),
      writeErr: (text) => (said += text),
      readFile: (path) => readFileSync(path, 'utf8'),
      openLink: (options) => GrpcLink.open(options),
    };
    const address = ['--cookie-file', cookieFile, '--address', `127.0.0.1:${ports.admin}`, '-q'];
    const status = await runCli([...address, ...words], world);
    if (status !== 0) throw new Error(`warrenctl ${words.join(' ')} ended with ${status}: ${said}`);
    return out;
  }

  async stop() {
    if (this.#child !== null && this.#endedWith === null) await this.workshop.stop(this.#child, 'SIGTERM');
  }

  async discard() {
    await this.stop();
    this.workshop.removeFolder(this.folder);
  }
}

class RabbitCluster {
  name = 'rabbitmq';
  static missing = RabbitNode.missing;
  ports = [];
  pids = [];
  /** The start script. Its Erlang must be on the PATH of `variables`. */
  server = findRabbitServer();
  /** Names of the enabled plugins. Set them before the first start. */
  plugins = [];
  /** Additional lines of rabbitmq.conf: one list for each node. */
  settingsByNode = [];
  /** Additional environment variables of all nodes. */
  variables = {};
  #children = [];
  #nameServer = null;
  /** Environment of the node that was started last. RabbitMQ's tools need it to find the cluster. */
  #environment = null;

  constructor(workshop, count) {
    this.workshop = workshop;
    this.count = count;
    this.folder = workshop.makeFolder('rabbitmq-cluster');
  }

  async start() {
    const epmdPort = String(await findFreePort());
    this.#nameServer = this.workshop.start('epmd', ['-port', epmdPort, '-address', '127.0.0.1']);
    for (let i = 0; i < this.count; i++) this.ports.push(await findFreePort());
    // Start the nodes one after the other: the first founds the cluster, the others join it.
    for (const port of this.ports) await this.#startNode(port, epmdPort);
  }

  async setPolicy(name, pattern, definition) {
    const words = ['-n', nodeName(this.ports[0]), 'set_policy', name, pattern, definition];
    await run(join(dirname(this.server), 'rabbitmqctl'), words, { env: this.#environment });
  }

  async #startNode(port, epmdPort) {
    const place = join(this.folder, String(port));
    for (const name of ['', 'data', 'log']) mkdirSync(join(place, name));
    // RabbitMQ 3.13 delays its start while listed nodes are missing.
    const started = this.ports.slice(0, this.ports.indexOf(port) + 1);
    const settings = [
      `listeners.tcp.1 = 127.0.0.1:${port}`,
      'log.console.level = error',
      'cluster_formation.peer_discovery_backend = classic_config',
      ...started.map((each, i) => `cluster_formation.classic_config.nodes.${i + 1} = ${nodeName(each)}`),
      ...(this.settingsByNode[this.ports.indexOf(port)] ?? []),
    ];
    writeFileSync(join(place, 'rabbitmq.conf'), `${settings.join('\n')}\n`);
    writeFileSync(join(place, 'enabled_plugins'), `[${this.plugins.join(',')}].\n`);
    const env = {
      ...process.env,
      ...this.variables,
      HOME: this.folder, // the folder of the cookie
      RABBITMQ_NODENAME: nodeName(port),
      RABBITMQ_MNESIA_BASE: join(place, 'data'),
      RABBITMQ_LOG_BASE: join(place, 'log'),
      RABBITMQ_CONFIG_FILE: join(place, 'rabbitmq.conf'),
      RABBITMQ_CONF_ENV_FILE: join(place, 'no-environment-file'),
      RABBITMQ_ENABLED_PLUGINS_FILE: join(place, 'enabled_plugins'),
      RABBITMQ_DIST_PORT: String(await findFreePort()),
      ERL_EPMD_ADDRESS: '127.0.0.1',
      ERL_EPMD_PORT: epmdPort,
    };
    this.#environment = env;
    await this.#launch(this.ports.indexOf(port), env);
  }

  async #launch(index, env) {
    const child = this.workshop.start(this.server, [], { env, stdio: ['ignore', 'ignore', 'inherit'] });
    this.title = `RabbitMQ ${(await waitUntilServing(this.ports[index], child, startMsMax)).version}`;
    const pid = findDescendant(child.pid, 'beam.smp');
    if (pid === null) throw new Error(`the start script (pid ${child.pid}) has no child process beam.smp`);
    this.workshop.trackPid(pid);
    this.pids[index] = pid;
    this.#children[index] = { child, pid, env };
  }

  async stopNode(index, signal) {
    const { child, pid } = this.#children[index];
    await this.workshop.stop(child, signal, pid);
  }

  /** Restarts the nodes that were stopped. */
  async startAgain() {
    for (const [index, { pid, env }] of this.#children.entries()) if (!isRunning(pid)) await this.#launch(index, env);
  }

  async discard() {
    for (const { child, pid } of this.#children) if (isRunning(pid)) await this.workshop.stop(child, 'SIGKILL', pid);
    if (this.#nameServer !== null) await this.workshop.stop(this.#nameServer, 'SIGKILL');
    this.workshop.removeFolder(this.folder);
  }
}

function nodeName(port) {
  return `bench${port}@localhost`;
}

export const clusterKinds = { warren: WarrenCluster, rabbitmq: RabbitCluster };

/** Starts and returns the cluster. Queues whose names begin with `mirrored` get a replica on every node. */
export async function startMirrored(cluster) {
  await cluster.start();
  await cluster.setPolicy('mirrored', '^mirrored', '{"ha-mode":"all"}');
  return cluster;
}
