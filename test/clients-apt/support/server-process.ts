/** The process of a database server. It ends with the test process at the latest. */
import { type ChildProcess, type SpawnOptions, spawn } from 'node:child_process';
import { once } from 'node:events';
import { eventually } from '../../support/wait-for.ts';

export class ServerProcess {
  private readonly child: ChildProcess;
  private readonly kill = () => this.child.kill('SIGQUIT');
  private output = '';

  constructor(command: string, args: readonly string[], options: SpawnOptions = {}) {
    this.child = spawn(command, args, { ...options, stdio: ['ignore', 'ignore', 'pipe'] });
    this.child.stderr?.on('data', (chunk) => {
      this.output = `${this.output}${chunk}`.slice(-2000);
    });
    process.prependOnceListener('exit', this.kill);
  }

  /** Repeats `probe` until it resolves. @throws Error with the output of the server if it has ended */
  whenReady(probe: () => Promise<unknown>): Promise<void> {
    return eventually('ready', () => {
      if (this.child.exitCode !== null) throw new Error(`${this.child.spawnfile} has ended: ${this.output}`);
      return probe().then(() => 'ready', String);
    });
  }

  async stop(signal: NodeJS.Signals): Promise<void> {
    if (this.child.kill(signal)) await once(this.child, 'exit');
    process.off('exit', this.kill);
  }
}
