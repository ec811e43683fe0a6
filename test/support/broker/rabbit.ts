/**
 * Starts a RabbitMQ (see rabbit-release.ts) in its own folder, and administers it with rabbitmqctl. Tests use it to
 * check their expectations.
 *
 * The folder contains `node` (its Erlang name), `dist` (its distribution port) and `rabbitmq.conf`.
 * `RabbitControl` also works with the folder of a RabbitMQ that another process has started.
 */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { BrokerAddress } from '../raw-client/connection.ts';
import { temporaryFolder } from '../temporary-folder.ts';
import { CommandAdmin } from './command-admin.ts';
import { freePort, waitUntilServing } from './ports.ts';
import { rabbitRelease } from './rabbit-release.ts';

const START_WITHIN_MS = 60_000;
/** Runs the program `$0`, and kills its process group when the input closes. That happens if the test is killed. */
const UNTIL_INPUT_CLOSES = 'exec 3<&0 </dev/null; (read line <&3; kill -9 0) & exec "$0" 3<&-';
/**
 * A start can fail because another process has taken one of its ports, or because two nodes start Erlang's
 * name server at the same time.
 */
const STARTS_MAX = 3;
const run = promisify(execFile);

/** A RabbitMQ with its own folder. It can be killed and started again. */
export class RabbitNode {
  readonly address: BrokerAddress;
  readonly control: RabbitControl;
  readonly folder: string;
  /** Its Erlang name. */
  readonly name: string;
  private environment: Readonly<Record<string, string>> = {};
  private server: ChildProcess | null = null;

  private constructor(folder: string, address: BrokerAddress) {
    this.folder = folder;
    this.address = address;
    this.name = nameOf(address.port);
    this.control = new RabbitControl(folder);
  }

  /**
   * @param settings as in rabbitmq.conf
   * @param environment additional variables. A file named by RABBITMQ_CONFIG_FILE replaces `settings`
   * @param plugins with rabbitmq_management, `settings` must have a free `management.tcp.port`
   */
  static async start(
    settings: Readonly<Record<string, string>> = {},
    environment: Readonly<Record<string, string>> = {},
    plugins: readonly string[] = [],
  ): Promise<RabbitNode> {
    for (let starts = 1; ; starts++) {
      const node = await RabbitNode.make(settings, plugins);
      const listener = { RABBITMQ_NODE_IP_ADDRESS: node.address.host, RABBITMQ_NODE_PORT: String(node.address.port) };
      node.environment = 'RABBITMQ_CONFIG_FILE' in environment ? { ...listener, ...environment } : environment;
      try {
        await node.launch();
        return node;
      } catch (error) {
        // Probably a port conflict: see STARTS_MAX.
        await node.stop();
        if (starts === STARTS_MAX) throw error;
      }
    }
  }

  /** Prepares the folder of a node that `launch` starts. */
  static async make(settings: Readonly<Record<string, string>>, plugins: readonly string[]): Promise<RabbitNode> {
    const folder = temporaryFolder('oracle');
    const port = await freePort();
    const lines = { 'listeners.tcp.1': `127.0.0.1:${port}`, 'log.console.level': 'error', ...settings };
    const files = {
      node: nameOf(port),
      dist: String(await freePort()),
      enabled_plugins: `[${plugins.join(',')}].`,
      'rabbitmq.conf': Object.entries(lines)
        .map(([key, value]) => `${key} = ${value}\n`)
        .join(''),
    };
    for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text);
    return new RabbitNode(folder, { host: '127.0.0.1', port });
  }

  /** Starts the process with the data in the folder. Resolves when it accepts connections. */
  async launch(): Promise<void> {
    const server = spawn('sh', ['-c', UNTIL_INPUT_CLOSES, join(rabbitRelease().sbin, 'rabbitmq-server')], {
      env: { ...environmentOf(this.folder), ...this.environment },
      stdio: ['pipe', 'ignore', 'ignore'],
      detached: true, // a process group of its own: the start script has children
    });
    this.server = server;
    const ended = once(server, 'exit').then(([code]) => {
      throw new Error(`rabbitmq-server ended with ${code} instead of serving`);
    });
    await Promise.race([waitUntilServing(this.address, START_WITHIN_MS), ended]);
    ended.catch(() => {}); // after the start, an exit is not an error
    await this.control.call('await_startup');
  }

  /** Freezes the node, or lets it continue. */
  signal(signal: 'SIGSTOP' | 'SIGCONT'): void {
    process.kill(-this.server!.pid!, signal);
  }

  /** Sends `kill -9`. */
  async kill(): Promise<void> {
    const { server } = this;
    if (server?.pid === undefined) return;
    this.server = null;
    if (server.exitCode !== null || server.signalCode !== null) return;
    const gone = once(server, 'exit');
    process.kill(-server.pid, 'SIGKILL');
    await gone;
  }

  /** Kills the process and removes its folder. */
  async stop(): Promise<void> {
    await this.kill();
    rmSync(this.folder, { recursive: true, force: true, maxRetries: 5 });
  }
}

/** Runs rabbitmqctl for the node of a folder. */
export class RabbitControl extends CommandAdmin {
  private readonly environment: NodeJS.ProcessEnv;

  constructor(folder: string) {
    super();
    this.environment = environmentOf(folder);
  }

  async call(...args: readonly string[]): Promise<string> {
    const { stdout } = await run(join(rabbitRelease().sbin, 'rabbitmqctl'), ['-q', ...args], { env: this.environment });
    return stdout;
  }

  /** Stops the broker normally, which closes client connections, and starts it again with its data. */
  async restart(): Promise<void> {
    await this.call('stop_app');
    await this.call('start_app');
  }
}

function nameOf(port: number): string {
  return `oracle${port}@localhost`;
}

function environmentOf(folder: string): NodeJS.ProcessEnv {
  const read = (name: string): string => readFileSync(join(folder, name), 'utf8').trim();
  return {
    ...process.env,
    PATH: rabbitRelease().path,
    HOME: folder,
    RABBITMQ_NODENAME: read('node'),
    RABBITMQ_DIST_PORT: read('dist'),
    RABBITMQ_MNESIA_BASE: join(folder, 'data'),
    RABBITMQ_LOG_BASE: join(folder, 'log'),
    RABBITMQ_CONFIG_FILE: join(folder, 'rabbitmq.conf'),
    RABBITMQ_ENABLED_PLUGINS_FILE: join(folder, 'enabled_plugins'),
    ERL_EPMD_ADDRESS: '127.0.0.1',
    ERL_CRASH_DUMP: join(folder, 'erl_crash.dump'),
    // RabbitMQ checks acknowledgement time-outs once a minute, which is too slow for tests. Erlang's busy waiting
    // would take processor time from them.
    RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: '-rabbit channel_tick_interval 1000 +sbwt none +sbwtdcpu none +sbwtdio none',
  };
}
