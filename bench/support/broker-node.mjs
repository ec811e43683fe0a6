// One broker on this machine with its own folder and ports: Warren from this checkout, or an installed
// RabbitMQ. In: a Workshop, which manages the processes. Out: port, pid, start time, memory. `stop` keeps the
// folder, so a second `start` is a restart.
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { readMemory } from './memory.mjs';
import { findFreePort, waitUntilListening, waitUntilServing } from './serving.mjs';
import { findDescendant } from './workshop.mjs';

/** The root of this checkout. */
export const root = fileURLToPath(new URL('../..', import.meta.url));
const startMsMax = 900_000;
const readyMsMax = 20_000;

class BrokerNode {
  port = 0;
  /** Additional lines of rabbitmq.conf. Set them before the first start. */
  settings = [];
  /** The plugins of RabbitMQ to enable, likewise. Warren enables a plugin if one of its settings is present. */
  plugins = [];
  pid = 0;
  version = '';
  /** Product and version, for tables. */
  title = '';
  /** The end of what the process has printed. */
  output = '';
  /** Called with everything that the process prints. */
  onOutput = () => {};
  #child = null;

  constructor(workshop, name) {
    this.workshop = workshop;
    this.name = name;
    this.folder = workshop.makeFolder(name);
  }

  /** Starts the broker. Returns the milliseconds until it answers an AMQP header. */
  async start() {
    if (this.port === 0) await this.prepare();
    const { command, args, environment } = this.launch();
    const startedAtMs = performance.now();
    const child = this.workshop.start(command, args, { env: { ...process.env, ...environment } });
    this.#child = child;
    this.output = '';
    for (const stream of [child.stdout, child.stderr]) {
      stream.on('data', (chunk) => {
        this.output = (this.output + chunk).slice(-4000);
        this.onOutput(chunk);
      });
    }
    try {
      const { atMs, version } = await waitUntilServing(this.port, child, startMsMax);
      this.pid = this.findPid(child.pid);
      if (this.pid !== child.pid) this.workshop.trackPid(this.pid);
      this.version = this.versionFrom(version);
      this.title = `${this.constructor.product} ${this.version}`;
      return atMs - startedAtMs;
    } catch (error) {
      this.pid = this.#stillRunning(child.pid); // remember it, or the process would outlive this script
      throw new Error(`${this.name} did not start: ${error.message}\n${this.output.trim()}`, { cause: error });
    }
  }

  /** Starts the broker with one more listener. Returns its port when it accepts connections. */
  async startWithPort(settingsOf) {
    const port = await findFreePort();
    this.settings = [...settingsOf(port), ...this.settings];
    await this.start();
    await waitUntilListening(port);
    return port;
  }

  #stillRunning(childPid) {
    try {
      return this.findPid(childPid);
    } catch {
      return childPid; // expected: the broker has not got that far
    }
  }

  /** The exit code or signal of the last process, or null while it runs. */
  get ending() {
    return this.#child?.exitCode ?? this.#child?.signalCode ?? null;
  }

  /** Stops the broker: normally with SIGTERM, like a crash with SIGKILL. */
  async stop(signal = 'SIGTERM') {
    if (this.#child === null || this.ending !== null) return;
    await this.workshop.stop(this.#child, signal, this.pid || this.#child.pid);
  }

  memory() {
    return readMemory(this.pid);
  }

  async discard() {
    await this.stop('SIGKILL');
    this.workshop.removeFolder(this.folder);
  }
}

export class WarrenNode extends BrokerNode {
  static product = 'Warren';
  /** The checkout that is measured. Change it to compare two versions. */
  static checkout = root;
  /** The Node.js that runs it. */
  static executable = process.execPath;

  /** The script to run, flags for Node.js, and additional environment variables. */
  program = null;
  nodeFlags = [];
  variables = {};

  constructor(workshop) {
    super(workshop, 'warren');
    /** A directory outside `folder` is kept by `discard`. */
    this.dataDir = join(this.folder, 'data');
    this.readyFile = join(this.folder, 'ready.json');
  }

  /** Waits after `start` until all ports are open. Returns the contents of the ready file. */
  async ready() {
    for (const giveUpAtMs = performance.now() + readyMsMax; !existsSync(this.readyFile); await sleep(20)) {
      if (this.ending !== null || performance.now() > giveUpAtMs)
        throw new Error(`warren is not ready: ${this.output}`);
    }
    return JSON.parse(readFileSync(this.readyFile, 'utf8'));
  }

  static missing() {
    const entry = join(WarrenNode.checkout, 'dist/lib/main.js');
    return existsSync(entry) ? null : `Warren is not built (no ${entry}): npm run build`;
  }

  async prepare() {
    this.port = await findFreePort();
  }

  launch() {
    const settings = ['log.console.level=error', 'distribution.port=0', ...this.settings].flatMap((setting) => [
      '--set',
      setting,
    ]);
    const place = ['--port', `127.0.0.1:${this.port}`, '--data-dir', this.dataDir, '--ready-file', this.readyFile];
    rmSync(this.readyFile, { force: true });
    return {
      command: WarrenNode.executable,
      args: [...this.nodeFlags, this.program ?? join(WarrenNode.checkout, 'bin/warren'), ...place, ...settings],
      environment: this.variables,
    };
  }

  findPid(pid) {
    return pid;
  }

  versionFrom() {
    return JSON.parse(readFileSync(join(WarrenNode.checkout, 'package.json'), 'utf8')).version;
  }
}

export class RabbitNode extends BrokerNode {
  static product = 'RabbitMQ';
  #environment = {};
  #nameServer = null;

  constructor(workshop) {
    super(workshop, 'rabbitmq');
  }

  static missing() {
    return findRabbitServer() === null ? 'rabbitmq-server is not installed' : null;
  }

  /** Uses its own node name, folders, ports and epmd. */
  async prepare() {
    const { folder } = this;
    this.port = await findFreePort();
    const epmdPort = await findFreePort();
    for (const name of ['data', 'log']) mkdirSync(join(folder, name));
    const settings = [`listeners.tcp.1 = 127.0.0.1:${this.port}`, 'log.console.level = error', ...this.settings];
    writeFileSync(join(folder, 'rabbitmq.conf'), `${settings.join('\n')}\n`);
    writeFileSync(join(folder, 'enabled_plugins'), `[${this.plugins.join(',')}].\n`);
    this.#environment = {
      HOME: folder,
      RABBITMQ_NODENAME: `bench${this.port}@localhost`,
      RABBITMQ_MNESIA_BASE: join(folder, 'data'),
      RABBITMQ_LOG_BASE: join(folder, 'log'),
      RABBITMQ_CONFIG_FILE: join(folder, 'rabbitmq.conf'),
      RABBITMQ_CONF_ENV_FILE: join(folder, 'no-environment-file'),
      RABBITMQ_ENABLED_PLUGINS_FILE: join(folder, 'enabled_plugins'),
      RABBITMQ_DIST_PORT: String(await findFreePort()),
      ERL_EPMD_ADDRESS: '127.0.0.1',
      ERL_EPMD_PORT: String(epmdPort),
    };
    // Start epmd here, so that this script can end it. An epmd that a node starts would keep running. If the program is
    // missing, the `error` event is ignored and the node starts its own.
    this.#nameServer = this.workshop.start('epmd', ['-port', String(epmdPort), '-address', '127.0.0.1']);
  }

  async discard() {
    await this.stop('SIGKILL');
    if (this.#nameServer !== null) await this.workshop.stop(this.#nameServer, 'SIGKILL');
    await super.discard();
  }

  launch() {
    return { command: findRabbitServer(), args: [], environment: this.#environment };
  }

  /** Returns the pid of the Erlang machine, which runs as a descendant of the start script. */
  findPid(pid) {
    const found = findDescendant(pid, 'beam.smp');
    if (found === null) throw new Error(`the start script (pid ${pid}) has no child process beam.smp`);
    return found;
  }

  versionFrom(announced) {
    return announced;
  }
}

/**
 * Returns the start script of the first RabbitMQ on the path, or else that of Debian's package. The command on the path
 * may be only a wrapper that changes the user and drops the environment.
 */
export function findRabbitServer() {
  const debian = '/usr/lib/rabbitmq/bin/rabbitmq-server';
  try {
    const found = execFileSync('sh', ['-c', 'command -v rabbitmq-server'], { encoding: 'utf8' }).trim();
    return join(dirname(realpathSync(found)), 'rabbitmq-server');
  } catch {
    return existsSync(debian) ? debian : null; // not on the path
  }
}

export const brokerKinds = { warren: WarrenNode, rabbitmq: RabbitNode };
