/** Starts two sites of real processes that name each other. All ports stay the same when a node is restarted. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { type ConfirmChannel, connect } from 'amqplib';
import type { CliWorld } from '../../../node/cli/command.ts';
import { runCli } from '../../../node/cli/run.ts';
import { world } from '../../../node/host/warrenctl.ts';
import type { Status } from '../../../node/plugins/standby/site/status.ts';
import { cliCommands } from '../../../node/wiring/commands.ts';
import { clientOf, type LocalNode } from '../../clustered/support/local-cluster.ts';
import { freePort } from '../../support/broker/ports.ts';
import { WarrenProcess } from '../../support/broker/warren-process.ts';
import { temporaryFolder } from '../../support/temporary-folder.ts';
import { eventually } from '../../support/wait-for.ts';

type Settings = Readonly<Record<string, string | number>>;
type Context = { after(cleanUp: () => Promise<void>): void };

const PLUGINS = '[rabbitmq_management,rabbitmq_prometheus,rabbitmq_shovel,rabbitmq_mqtt,rabbitmq_stream].';

/** Runs warrenctl inside this process. */
export async function run(node: LocalNode, words: readonly string[], changes: Partial<CliWorld> = {}) {
  let [output, errors] = ['', ''];
  const address = ['--cookie-file', node.cookieFile, '--address', `127.0.0.1:${node.ports.admin}`];
  const writeErr = (text: string) => void (errors += text);
  const writeOut = (text: string) => void (output += text);
  const code = await runCli([...address, ...words], { ...world, writeErr, writeOut, ...changes }, cliCommands);
  return { code, errors, output };
}

export class Site {
  readonly folder = temporaryFolder('site');
  readonly processes: WarrenProcess[] = [];
  /** The addresses at which the other site reaches the nodes. */
  readonly addresses: string[] = [];
  settings: Settings = {};
  private readonly own: Settings[] = [];
  private readonly names: string[] = [];

  static async plan(context: Context, name: string, count: number, host = '127.0.0.1'): Promise<Site> {
    const site = new Site();
    context.after(async () => {
      await site.kill();
      rmSync(site.folder, { recursive: true, force: true, maxRetries: 5 });
    });
    writeFileSync(join(site.folder, 'cookie'), randomBytes(24).toString('hex'), { mode: 0o600 });
    const members: Record<string, string> = {};
    for (let i = 1; i <= count; i++) {
      const port = await freePort();
      site.names.push(`${name}${i}@localhost`);
      site.addresses.push(`${host}:${await freePort()}`);
      members[`cluster_formation.classic_config.nodes.${i}`] = `${name}${i}@localhost:${port}`;
      site.own.push({
        ...(count > 1 && { 'cluster.port': port, 'cluster.interface': '127.0.0.1', 'cluster.node_timeout': 10_000 }),
        'standby.listener': site.addresses.at(-1)!,
        'mqtt.listeners.tcp.default': '127.0.0.1:0',
        'stream.listeners.tcp.default': '127.0.0.1:0',
      });
    }
    if (count > 1) site.settings = members;
    return site;
  }

  get nodes(): LocalNode[] {
    return this.processes.map(({ ready }) => ready);
  }

  get node(): LocalNode {
    return this.processes[0]!.ready;
  }

  name(other: Site, secretFile: string): void {
    const addresses = other.addresses.map((address, i) => [`standby.other_site.${i + 1}`, address]);
    this.settings = { ...this.settings, ...Object.fromEntries(addresses), 'standby.cookie_file': secretFile };
  }

  /** Starts the nodes that are not running. */
  async start(): Promise<void> {
    await Promise.all(
      this.names.map(async (name, i) => {
        if (this.processes[i]?.isRunning === true) return;
        const folder = join(this.folder, name);
        mkdirSync(folder, { recursive: true });
        writeFileSync(join(folder, 'enabled_plugins'), PLUGINS);
        this.processes[i] = await WarrenProcess.start({
          dataDir: join(folder, 'data'),
          words: ['--node-name', name, '--cookie-file', join(this.folder, 'cookie')],
          environment: { RABBITMQ_ENABLED_PLUGINS_FILE: join(folder, 'enabled_plugins') },
          settings: { ...this.own[i], ...this.settings },
        });
      }),
    );
  }

  async kill(): Promise<void> {
    await Promise.all(this.processes.map((process) => process.kill()));
  }

  /** Runs warrenctl on the first node, and returns all its output. Fails unless it succeeds. */
  async control(...words: string[]): Promise<string> {
    const { code, output, errors } = await run(this.node, words);
    assert.equal(code, 0, output + errors);
    return output + errors;
  }

  /** Like `control`, but fails unless the command is refused. */
  async refusal(...words: string[]): Promise<string> {
    const { code, output, errors } = await run(this.node, words);
    assert.notEqual(code, 0, output + errors);
    return errors;
  }

  async status(node = this.node): Promise<Status> {
    const { code, output, errors } = await run(node, ['standby', 'status', '--formatter', 'json']);
    assert.equal(code, 0, errors);
    return JSON.parse(output);
  }

  async channel(context: TestContext, node = this.node): Promise<ConfirmChannel> {
    return (await clientOf(context, node)).channel;
  }

  /** Resolves with false if the node refuses the login. */
  admits(login = 'guest:guest', node = this.node): Promise<boolean> {
    return connect(`amqp://${login}@127.0.0.1:${node.ports.amqp}`).then(
      (model) => model.close().then(() => true),
      () => false,
    );
  }

  /** Waits until the copy on this site has a round that began after the call. */
  async caughtUp(): Promise<void> {
    const sinceMs = Date.now();
    await eventually(true, async () => {
      const status = await this.status();
      return Date.parse(status.copy?.round_time ?? '') > sinceMs || status;
    });
  }
}

export function newSecretFile(): string {
  const file = join(temporaryFolder('secret'), 'secret');
  writeFileSync(file, randomBytes(24).toString('hex'), { mode: 0o600 });
  return file;
}

/** Returns two sites that are not started yet. @param hosts the address of each site for the other one */
export async function planSites(
  context: Context,
  counts = [1, 1],
  hosts: readonly string[] = [],
): Promise<[Site, Site]> {
  const east = await Site.plan(context, 'east', counts[0]!, hosts[0]);
  const west = await Site.plan(context, 'west', counts[1]!, hosts[1]);
  const secretFile = newSecretFile();
  east.name(west, secretFile);
  west.name(east, secretFile);
  return [east, west];
}

/** Starts two single nodes, of which the second follows the first. */
export async function followedSites(context: Context, ofStandby: Settings = {}): Promise<[Site, Site]> {
  const [east, west] = await planSites(context);
  west.settings = { ...west.settings, ...ofStandby };
  await Promise.all([east.start(), west.start()]);
  await west.control('standby', 'follow');
  await west.caughtUp(); // `follow` waits only five seconds for the first round
  return [east, west];
}
