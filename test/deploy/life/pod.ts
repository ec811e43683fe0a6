/**
 * Runs a pod like a kubelet: the container from the template of the StatefulSet, with its command,
 * environment, mounts and privileges. It is restarted when it ends and checked by its probes. It is stopped
 * by its hook, then SIGTERM, and finally SIGKILL.
 *
 * Unlike a kubelet, it ignores the configured probe periods and probes more often. The time limits and failure
 * thresholds are those of the template.
 *
 * Source: Kubernetes, "Pod Lifecycle".
 */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, openSync, readFileSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import type { ExecAction, Probe } from 'kubernetes-types/core/v1.js';
import type { NodePlace } from '../../chaos/wires.ts';
import { Machine } from '../support/machine.ts';
import { readPod } from '../support/manifests.ts';

const { spec, container } = readPod();
const USER = spec.securityContext!.runAsUser!;
const NOT_READY_LOOK_MS = 300;
const READY_LOOK_MS = 2000;
const LIVENESS_EVERY = 5;
const RESTART_MS = 1000;

export interface PodPlan {
  readonly name: string;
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
  private child: ChildProcess;
  private isEnding = false;

  /** Starts the pod immediately. */
  constructor(plan: PodPlan) {
    this.plan = plan;
    this.name = plan.name;
    this.address = plan.place.address;
    this.child = this.start();
    void this.watch();
  }

  /** Like `kubectl exec POD --`. */
  async exec(...words: readonly string[]): Promise<Answer> {
    return this.enter(words, 60);
  }

  /** Like `kubectl delete pod`: runs the hook, sends SIGTERM, and SIGKILL after the grace period. */
  async delete(): Promise<void> {
    this.isEnding = true;
    this.isReady = false;
    const untilMs = performance.now() + spec.terminationGracePeriodSeconds! * 1000;
    const hook = await this.enter(wordsOf(container.lifecycle!.preStop!), spec.terminationGracePeriodSeconds!);
    this.plan.say(`${this.name}: ${hook.text.trim()}`);
    await this.end('SIGTERM', untilMs - performance.now());
  }

  /** Ends the pod as a power failure would. */
  async kill(): Promise<void> {
    this.isEnding = true;
    this.isReady = false;
    await this.end('SIGKILL', 10_000);
  }

  private start(): ChildProcess {
    const { plan } = this;
    const { words, environment } = plan.machine.start(`exec ${container.command!.join(' ')}`, {
      user: USER,
      isReadOnly: container.securityContext!.readOnlyRootFilesystem!,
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

  /** Runs the probes until the pod is deleted. */
  private async watch(): Promise<void> {
    const { startupProbe, readinessProbe, livenessProbe } = container;
    let isStarted = false;
    let failures = 0;
    for (let look = 1; !this.isEnding; look++) {
      await delay(this.isReady ? READY_LOOK_MS : NOT_READY_LOOK_MS);
      if (this.isEnding) return;
      if (this.hasEnded) {
        isStarted = await this.startAgain('it has ended');
        continue;
      }
      if (!isStarted) {
        isStarted = await this.passes(startupProbe!);
        continue;
      }
      const isReady = await this.passes(readinessProbe!);
      if (!this.isEnding) this.isReady = isReady;
      if (look % LIVENESS_EVERY !== 0) continue;
      failures = (await this.passes(livenessProbe!)) ? 0 : failures + 1;
      if (failures < livenessProbe!.failureThreshold! || this.isEnding) continue;
      this.processOne('SIGKILL');
      await once(this.child, 'exit');
      isStarted = await this.startAgain('it does not answer');
      failures = 0;
    }
  }

  /** Restarts the container. @returns false, because it has to pass its startup probe again */
  private async startAgain(why: string): Promise<false> {
    this.isReady = false;
    const last = readFileSync(this.plan.logFile, 'utf8').trim().split('\n').at(-1) ?? '';
    this.plan.say(`${this.name} is started again: ${why}: ${last.slice(0, 300)}`);
    await delay(RESTART_MS);
    if (this.isEnding) return false;
    this.restarts++;
    this.child = this.start();
    return false;
  }

  private async passes(probe: Probe): Promise<boolean> {
    return (await this.enter(wordsOf(probe), probe.timeoutSeconds!)).isWell;
  }

  private async enter(words: readonly string[], seconds: number): Promise<Answer> {
    const first = this.processOfPod();
    if (first === null) return { isWell: false, text: 'the container does not run' };
    const inside = ['--target', String(first), '--mount', '--uts', '--net', '--pid', '--root', '--wd'];
    const line = [...inside, ...Machine.becoming(USER), ...words];
    const env = this.plan.machine.start('', { environment: this.plan.environment }).environment;
    try {
      const { stdout } = await promisify(execFile)('nsenter', line, { env, timeout: seconds * 1000 });
      return { isWell: true, text: stdout };
    } catch (error) {
      return { isWell: false, text: error instanceof Error ? error.message : String(error) };
    }
  }

  private async end(signal: 'SIGTERM' | 'SIGKILL', withinMs: number): Promise<void> {
    if (this.hasEnded) return;
    const gone = once(this.child, 'exit');
    this.processOne(signal);
    const force = setTimeout(() => {
      this.plan.say(`${this.name} did not end in time`);
      this.processOne('SIGKILL');
    }, withinMs);
    await gone;
    clearTimeout(force);
  }

  private processOne(signal: NodeJS.Signals): void {
    const first = this.processOfPod();
    if (first === null) this.child.kill('SIGKILL');
    else process.kill(first, signal);
  }

  /** Returns the id of process 1 of the pod, or null if it does not run. */
  private processOfPod(): number | null {
    const { pid } = this.child;
    try {
      const children = readFileSync(`/proc/${pid}/task/${pid}/children`, 'latin1').trim();
      return children === '' ? null : Number(children.split(' ')[0]);
    } catch {
      return null; // expected: it has ended
    }
  }

  private get hasEnded(): boolean {
    return this.child.exitCode !== null || this.child.signalCode !== null;
  }
}

function wordsOf({ exec }: { readonly exec?: ExecAction }): readonly string[] {
  return exec!.command!;
}
