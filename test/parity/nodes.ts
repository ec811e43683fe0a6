/**
 * A node of Warren or of RabbitMQ, as a process in a network namespace of its own. Both use their default ports and
 * time-outs, and are operated by the same signals and commands.
 */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, mkdirSync, openSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { connect } from 'amqplib';
import { inTime, patiently } from '../chaos/patiently.ts';
import type { NodePlace } from '../chaos/wires.ts';
import { rabbitRelease } from '../support/broker/rabbit-release.ts';

/** The last release with mirrored queues. */
export const REFERENCE_VERSION = '3.13.7';
const COOKIE = 'THESECRETOFANISOLATEDTESTCLUSTER';
const PLUGINS = ['rabbitmq_amqp1_0', 'rabbitmq_mqtt', 'rabbitmq_stomp', 'rabbitmq_shovel'];
const START_MS = 180_000;
const STOP_MS = 120_000;
const COMMAND_MS = 120_000;

/** What differs between the brokers. */
export interface Broker {
  /** The folder of `rabbitmq-server`, `rabbitmqctl` and `rabbitmq-upgrade`. */
  readonly commands: string;
  readonly environment: Readonly<Record<string, string>>;
  /** A program that runs beside each node. */
  readonly companion: string | null;
}

export function warrenOf(checkout: string): Broker {
  return { commands: join(checkout, 'bin'), environment: { RABBITMQ_ERLANG_COOKIE: COOKIE }, companion: null };
}

export function rabbit(): Broker {
  const { sbin, path } = rabbitRelease(REFERENCE_VERSION);
  // Many nodes share the machine: each has one scheduler, which is not bound to a processor and does not spin.
  const sharing = '+S 1:1 +stbt u +sbwt none +sbwtdcpu none +sbwtdio none';
  const environment = {
    PATH: path,
    RUNNING_UNDER_SYSTEMD: 'true', // the script then replaces itself by Erlang, so signals reach the node
    RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: sharing,
    RABBITMQ_CTL_ERL_ARGS: sharing,
  };
  // Erlang would start its name server as a daemon, which nothing would end.
  return { commands: sbin, environment, companion: 'epmd' };
}

export class BrokerNode {
  readonly name: string;
  readonly address: string;
  readonly url: string;
  private readonly broker: Broker;
  private readonly place: NodePlace;
  private readonly folder: string;
  private readonly environment: NodeJS.ProcessEnv;
  private readonly companion: ChildProcess | null;
  private server: ChildProcess | null = null;
  private isClosed = false;

  constructor(broker: Broker, place: NodePlace, founders: readonly NodePlace[], clusterFolder: string) {
    this.broker = broker;
    this.place = place;
    this.name = `rabbit@${place.host}`;
    this.address = place.address;
    this.url = `amqp://${place.address}?heartbeat=60`;
    const folder = join(clusterFolder, place.host);
    this.folder = folder;
    const settings = [
      'loopback_users = none',
      // One of two nodes is a minority, and would pause whenever the other one is away.
      `cluster_partition_handling = ${founders.length > 2 ? 'pause_minority' : 'ignore'}`,
      'cluster_formation.peer_discovery_backend = classic_config',
      ...founders.map(({ host }, i) => `cluster_formation.classic_config.nodes.${i + 1} = rabbit@${host}`),
    ];
    mkdirSync(folder);
    writeFileSync(join(folder, 'rabbitmq.conf'), `${settings.join('\n')}\n`);
    writeFileSync(join(folder, 'enabled_plugins'), `[${PLUGINS}].\n`);
    writeFileSync(join(folder, '.erlang.cookie'), COOKIE, { mode: 0o600 });
    this.environment = {
      ...process.env,
      ...broker.environment,
      HOME: folder,
      RABBITMQ_NODENAME: this.name,
      RABBITMQ_CONF_ENV_FILE: '/dev/null',
      RABBITMQ_CONFIG_FILE: join(folder, 'rabbitmq.conf'),
      RABBITMQ_ENABLED_PLUGINS_FILE: join(folder, 'enabled_plugins'),
      RABBITMQ_MNESIA_BASE: join(folder, 'data'),
      RABBITMQ_LOG_BASE: folder,
      RABBITMQ_LOGS: '-',
    };
    this.companion = broker.companion === null ? null : this.launch(broker.companion);
  }

  get pid(): number {
    return this.server!.pid!;
  }

  /** Resolves when the node serves clients. */
  async start(): Promise<void> {
    if (this.isClosed) throw new Error(`${this.name} is closed`);
    const server = this.launch(join(this.broker.commands, 'rabbitmq-server'));
    this.server = server;
    await patiently(START_MS, async () => {
      if (isRunning(server)) await this.logIn();
    });
    this.checkRunning();
  }

  /** @throws Error if the process has ended */
  checkRunning(): void {
    const { server } = this;
    if (!isRunning(server)) throw new Error(`${this.name} has ended with ${server?.signalCode ?? server?.exitCode}`);
  }

  signal(signal: 'SIGSTOP' | 'SIGCONT'): void {
    this.server!.kill(signal);
  }

  end(signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    return inTime(STOP_MS, `${this.name} has not ended`, end(this.server, signal));
  }

  /**
   * Returns the output of a command for this node.
   * @throws Error if it fails
   */
  async run(command: 'rabbitmqctl' | 'rabbitmq-upgrade', ...words: readonly string[]): Promise<string> {
    const [program, ...line] = [...this.place.launcher, join(this.broker.commands, command), '-q', ...words];
    const options = { env: this.environment, cwd: this.folder, timeout: COMMAND_MS };
    return (await promisify(execFile)(program!, line, options)).stdout;
  }

  /** Kills the processes. Later starts fail. */
  async close(): Promise<void> {
    this.isClosed = true;
    await Promise.all([end(this.server, 'SIGKILL'), end(this.companion, 'SIGKILL')]);
  }

  private async logIn(): Promise<void> {
    const connection = await connect(this.url, { timeout: 5000 });
    connection.on('error', () => {}); // `close` reports it
    await connection.close();
  }

  private launch(command: string): ChildProcess {
    const [program, ...words] = [...this.place.launcher, command];
    const log = openSync(join(this.folder, 'log'), 'a');
    const child = spawn(program!, words, { env: this.environment, cwd: this.folder, stdio: ['ignore', log, log] });
    closeSync(log);
    return child;
  }
}

function isRunning(child: ChildProcess | null): boolean {
  return child !== null && child.exitCode === null && child.signalCode === null;
}

async function end(child: ChildProcess | null, signal: NodeJS.Signals): Promise<void> {
  if (child === null || !isRunning(child)) return;
  const gone = once(child, 'exit');
  child.kill(signal);
  await gone;
}
