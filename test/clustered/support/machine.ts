/** A real node that a test starts, kills and controls with warrenctl, as an operator would. */
import assert from 'node:assert/strict';
import { existsSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { type ConfirmChannel, connect } from 'amqplib';
import { type Ready, readyOf } from '../../support/broker/ready-file.ts';
import { WarrenProcess } from '../../support/broker/warren-process.ts';
import { warrenctl } from '../../support/broker/warrenctl.ts';
import { temporaryFolder } from '../../support/temporary-folder.ts';
import { eventually } from '../../support/wait-for.ts';

const COOKIE = 'the cookie of this test';

interface Ended {
  readonly out: string;
  readonly err: string;
  readonly code: number;
}

/** A process with a data directory of its own. */
export class Machine {
  readonly name: string;
  private readonly folder: string;
  private readonly logFile = join(temporaryFolder('log'), 'log');
  private cookie = COOKIE;
  private warren: WarrenProcess | null = null;

  constructor(context: TestContext, name: string) {
    this.name = name;
    this.folder = temporaryFolder(name.split('@')[0]!);
    context.after(async () => {
      await this.kill();
      rmSync(this.folder, { recursive: true, force: true });
    });
  }

  /** The output since the last start. */
  get said(): string {
    return readFileSync(this.logFile, 'utf8');
  }

  /** Starts the process and waits until its admin service answers. */
  start(...settings: readonly string[]): Promise<void> {
    return this.startWithCookie(COOKIE, ...settings);
  }

  async startWithCookie(cookie: string, ...settings: readonly string[]): Promise<void> {
    this.cookie = cookie;
    rmSync(this.logFile, { force: true });
    const words = ['--port', '127.0.0.1:0', ...settings.flatMap((setting) => ['--set', setting])];
    const environment = { RABBITMQ_ERLANG_COOKIE: cookie };
    const options = { dataDir: this.folder, words, environment, outputFile: this.logFile };
    this.warren = WarrenProcess.launch(options, this.readyFile);
    await eventually(0, async () => (await this.control('ping')).code);
  }

  async kill(): Promise<void> {
    if (!this.warren?.isRunning) return;
    await this.warren.kill();
    rmSync(join(this.folder, 'admin-address'), { force: true });
  }

  signal(name: 'SIGSTOP' | 'SIGCONT'): void {
    this.warren?.signal(name);
  }

  /** Kills the process and empties its data directory. */
  async loseDisk(): Promise<void> {
    await this.kill();
    for (const name of readdirSync(this.folder)) rmSync(join(this.folder, name), { recursive: true });
  }

  says(text: RegExp): Promise<void> {
    return eventually(true, () => text.test(this.said) || this.said);
  }

  /** Returns the code and the node of each finding of `explain`. */
  async findings(): Promise<readonly string[]> {
    const { findings } = JSON.parse((await this.control('explain', 'cluster', '--formatter', 'json')).out);
    return findings.map(({ code, object }: { code: string; object?: { name: string } }) => `${code} ${object?.name}`);
  }

  async metrics(): Promise<string> {
    return (await fetch(`http://127.0.0.1:${this.ports.prometheus}/metrics`)).text();
  }

  async control(...words: readonly string[]): Promise<Ended> {
    try {
      const out = await warrenctl(['--data-dir', this.folder, '--erlang-cookie', this.cookie, ...words]);
      return { out, err: '', code: 0 };
    } catch (error) {
      // The exit code is not 0.
      const { stdout, stderr, code } = error as { stdout: string; stderr: string; code: number };
      return { out: stdout, err: stderr, code };
    }
  }

  /** Runs warrenctl commands and asserts that each one succeeds. */
  async does(...lines: readonly string[]): Promise<void> {
    for (const line of lines) {
      const { out, err, code } = await this.control(...line.split(' '));
      assert.equal(code, 0, `${this.name} ${line}: ${out}${err}\n${this.said}`);
    }
  }

  /** Returns the names of the disc nodes and of the running nodes, or the error text. */
  async status(): Promise<string> {
    const { out, err } = await this.control('cluster_status', '--formatter', 'json');
    if (out === '') return err;
    const { disk_nodes: discs, running_nodes: running } = JSON.parse(out);
    return `${[...discs].sort().join()} running ${[...running].sort().join()}`;
  }

  /** `a@localhost:40123`, for join_cluster. */
  async peerAddress(): Promise<string> {
    const { listeners } = JSON.parse((await this.control('cluster_status', '--formatter', 'json')).out);
    const { port } = listeners[this.name].find(({ purpose }: { purpose: string }) => purpose.startsWith('inter-node'));
    return `${this.name}:${port}`;
  }

  private get readyFile(): string {
    return join(this.folder, 'ready.json');
  }

  private get ports(): Ready['ports'] {
    return readyOf(this.readyFile)!.ports;
  }

  get isServing(): boolean {
    return existsSync(this.readyFile);
  }

  async withChannel(use: (channel: ConfirmChannel) => Promise<void>): Promise<void> {
    const model = await connect(`amqp://127.0.0.1:${this.ports.amqp}`);
    try {
      await use(await model.createConfirmChannel());
    } finally {
      await model.close().catch(() => {}); // `use` may have closed it
    }
  }
}
