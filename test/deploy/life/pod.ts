/**
 * Runs a pod like a kubelet: the container of its spec, with its command, environment, mounts and privileges. It is
 * checked by its probes, and restarted as its policy says. It is stopped by its hook, then SIGTERM, and finally SIGKILL.
 *
 * Unlike a kubelet, it ignores the configured probe periods and probes more often. The time limits and failure
 * thresholds are those of the spec.
 *
 * Source: Kubernetes, "Pod Lifecycle".
 */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, openSync, readFileSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import type { Container, ExecAction, PodSpec, Probe } from 'kubernetes-types/core/v1.js';
import type { NodePlace } from '../../chaos/wires.ts';
import type { Image } from '../support/image.ts';
import { Machine } from '../support/machine.ts';

const LIVENESS_EVERY = 5;
const RESTART_MS = 1000;

/** The time between two probes of a pod. */
export interface ProbePeriods {
  readonly readyMs: number;
  readonly notReadyMs: number;
}

export interface PodPlan {
  readonly name: string;
  /** It has one container. */
  readonly spec: PodSpec;
  readonly periods: ProbePeriods;
  readonly image: Image;
  readonly place: NodePlace;
  readonly machine: Machine;
  /** Maps paths in the pod to the folders of its volumes. */
  readonly mounts: Readonly<Record<string, string>>;
  readonly environment: Readonly<Record<string, string>>;
  readonly logFile: string;
  readonly say: (text: string) => void;
}

interface Answer {
  readonly isWell: boolean;
  readonly text: string;
}

export class RunningPod {
  readonly name: string;
  readonly address: string;
  isReady = false;
  /** How often the container was restarted after it had ended or had not answered. */
  restarts = 0;
  private readonly plan: PodPlan;
  private readonly container: Container;
  private readonly user: number;
  private child: ChildProcess;
  private isEnding = false;

  /** Starts the pod immediately. */
  constructor(plan: PodPlan) {
    this.plan = plan;
    this.container = plan.spec.containers[0]!;
    this.user = plan.spec.securityContext?.runAsUser ?? plan.image.user;
    this.name = plan.name;
    this.address = plan.place.address;
    this.child = this.start();
    void this.watch();
  }

  get phase(): 'Running' | 'Succeeded' | 'Failed' {
    const { restartPolicy = 'Always' } = this.plan.spec;
    if (!this.hasEnded || restartPolicy === 'Always') return 'Running';
    if (this.child.exitCode === 0) return 'Succeeded';
    return restartPolicy === 'Never' ? 'Failed' : 'Running';
  }

  /** True if the container has ended and will not start again. */
  get isOver(): boolean {
    return this.hasEnded && (this.isEnding || this.phase !== 'Running');
  }

  /** Like `kubectl logs`, but includes former pods of this name. */
  get log(): string {
    return readFileSync(this.plan.logFile, 'utf8');
  }

  /**
   * Like `kubectl exec -i POD -- warrenctl -q WORDS < INPUT`. Returns the output.
   * @throws Error if it fails
   */
  async control(words: readonly string[], inputFile?: string): Promise<string> {
    const { isWell, text } = await this.enter(['warrenctl', '-q', ...words], 60, inputFile);
    if (!isWell) throw new Error(text);
    return text;
  }

  /** Like `kubectl delete pod`: runs the hook, sends SIGTERM, and SIGKILL after the grace period. */
  async delete(): Promise<void> {
    this.isEnding = true;
    this.isReady = false;
    const seconds = this.plan.spec.terminationGracePeriodSeconds!;
    const untilMs = performance.now() + seconds * 1000;
    const hook = this.container.lifecycle?.preStop;
    if (hook !== undefined) this.plan.say(`${this.name}: ${(await this.enter(wordsOf(hook), seconds)).text.trim()}`);
    await this.end('SIGTERM', untilMs - performance.now());
  }

  /** Ends the pod as a power failure would. */
  async kill(): Promise<void> {
    this.isEnding = true;
    this.isReady = false;
    await this.end('SIGKILL', 10_000);
  }

  /** Makes the pod silent without closing its ports. */
  hang(): void {
    signalInside(this.child, 'SIGSTOP');
  }

  private start(): ChildProcess {
    const { plan, container, user } = this;
    const command = [...(container.command ?? plan.image.entrypoint), ...(container.args ?? [])];
    const quoted = command.map((word) => `'${word.replaceAll("'", "'\\''")}'`);
    const { words, environment } = plan.machine.start(`exec ${quoted.join(' ')}`, {
      user,
      folder: container.workingDir ?? plan.image.folder,
      isReadOnly: container.securityContext?.readOnlyRootFilesystem ?? false,
      mounts: plan.mounts,
      environment: plan.environment,
    });
    const named = ['unshare', '--uts', 'sh', '-euc', 'hostname "$1"; shift; exec "$@"', 'sh', plan.name];
    const [program, ...line] = [...plan.place.launcher, ...named, ...words];
    const log = openSync(plan.logFile, 'a');
    const child = spawn(program!, line, { stdio: ['ignore', log, log], env: environment });
    closeSync(log);
    return child;
  }

  /** Runs the probes until the pod is deleted or finished. */
  private async watch(): Promise<void> {
    const { startupProbe, readinessProbe, livenessProbe } = this.container;
    const { readyMs, notReadyMs } = this.plan.periods;
    let isStarted = false;
    let failures = 0;
    let readinessFailures = 0;
    for (let look = 1; !this.isEnding; look++) {
      await delay(this.isReady ? readyMs : notReadyMs);
      if (this.isEnding || this.phase !== 'Running') return;
      if (this.hasEnded) {
        isStarted = await this.startAgain('it has ended');
        continue;
      }
      if (!isStarted) {
        isStarted = await this.passes(startupProbe);
        continue;
      }
      const isReady = await this.passes(readinessProbe);
      readinessFailures = isReady ? 0 : readinessFailures + 1;
      if (!this.isEnding && (isReady || readinessFailures >= readinessProbe!.failureThreshold!)) this.isReady = isReady;
      if (look % LIVENESS_EVERY !== 0) continue;
      failures = (await this.passes(livenessProbe)) ? 0 : failures + 1;
      if (failures === 0 || failures < livenessProbe!.failureThreshold! || this.isEnding) continue;
      signalInside(this.child, 'SIGKILL');
      await once(this.child, 'exit');
      isStarted = await this.startAgain('it does not answer');
      failures = 0;
    }
  }

  /** Restarts the container. @returns false, because it has to pass its startup probe again */
  private async startAgain(why: string): Promise<false> {
    this.isReady = false;
    const last = this.log.trim().split('\n').at(-1) ?? '';
    this.plan.say(`${this.name} is started again: ${why}: ${last.slice(0, 300)}`);
    await delay(RESTART_MS);
    if (this.isEnding) return false;
    this.restarts++;
    this.child = this.start();
    return false;
  }

  private async passes(probe: Probe | undefined): Promise<boolean> {
    return probe === undefined || (await this.enter(wordsOf(probe), probe.timeoutSeconds!)).isWell;
  }

  private async enter(words: readonly string[], seconds: number, inputFile?: string): Promise<Answer> {
    const first = firstChildOf(this.child);
    if (first === null) return { isWell: false, text: 'the container does not run' };
    const inside = ['--target', String(first), '--mount', '--uts', '--net', '--pid', '--root', '--wd'];
    const line = [...inside, ...Machine.becoming(this.user), ...words];
    const env = this.plan.machine.start('', { environment: this.plan.environment }).environment;
    const run = promisify(execFile)('nsenter', line, { env });
    let late = '';
    // Killing nsenter would leave the command running, and as a zombie it would keep the pod from ending.
    const limit = setTimeout(() => {
      late = `killed after ${seconds} s: `;
      signalInside(run.child, 'SIGKILL');
    }, seconds * 1000);
    // expected: a command that fails stops reading, and its exit code reports that
    if (inputFile !== undefined) run.child.stdin!.on('error', () => {}).end(readFileSync(inputFile));
    try {
      return { isWell: true, text: (await run).stdout };
    } catch (error) {
      return { isWell: false, text: late + (error instanceof Error ? error.message : String(error)) };
    } finally {
      clearTimeout(limit);
    }
  }

  private async end(signal: 'SIGTERM' | 'SIGKILL', withinMs: number): Promise<void> {
    if (this.hasEnded) return;
    const gone = once(this.child, 'exit');
    signalInside(this.child, signal);
    const force = setTimeout(() => {
      this.plan.say(`${this.name} did not end in time`);
      signalInside(this.child, 'SIGKILL');
    }, withinMs);
    await gone;
    clearTimeout(force);
  }

  private get hasEnded(): boolean {
    return this.child.exitCode !== null || this.child.signalCode !== null;
  }
}

/** Signals the program that `unshare` or `nsenter` has started in another process namespace. */
export function signalInside(child: ChildProcess, signal: NodeJS.Signals): void {
  const first = firstChildOf(child);
  try {
    if (first === null) child.kill('SIGKILL');
    else process.kill(first, signal);
  } catch {
    // expected: it has just ended
  }
}

/** Returns null if the process or its child does not run. */
function firstChildOf({ pid }: ChildProcess): number | null {
  try {
    const children = readFileSync(`/proc/${pid}/task/${pid}/children`, 'latin1').trim();
    return children === '' ? null : Number(children.split(' ')[0]);
  } catch {
    return null; // expected: it has ended
  }
}

function wordsOf({ exec }: { readonly exec?: ExecAction }): readonly string[] {
  return exec!.command!;
}
