/**
 * Simulates the parts of a Kubernetes cluster that Warren's manifests need: the StatefulSet controller,
 * machines for its pods, persistent volumes, DNS names, the Service for clients, and the API that the hook
 * uses. A pod gets a new address with each start.
 *
 * Source: Kubernetes, "StatefulSets", with `podManagementPolicy: Parallel`.
 */
import { chmodSync, chownSync, mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import type { ConfigMap } from 'kubernetes-types/core/v1.js';
import { NamespaceWires } from '../../chaos/namespaces.ts';
import { certificates } from '../../cluster/drivers/support/tls-certificates.ts';
import { type KubernetesApi, startKubernetesApi, statefulSet } from '../../support/kubernetes-api.ts';
import { repositoryRoot } from '../../support/repository-root.ts';
import { buildImage } from '../support/image.ts';
import { Machine, type Owner } from '../support/machine.ts';
import { readPod, resourceOf } from '../support/manifests.ts';
import { resolverOf, startClusterDns } from './cluster-dns.ts';
import { RunningPod } from './pod.ts';
import { startService } from './service.ts';

const { set, spec, container, ports } = readPod();
const NAME = set.metadata.name;
const SERVICE = set.spec!.serviceName;
const SUFFIX = 'prod.svc.cluster.local';
const API_HOST = 'kubernetes.default.svc';
/** Not `/var/run`, because that is a symbolic link that would lead out of the machine. */
const ACCOUNT_DIR = '/run/secrets/kubernetes.io/serviceaccount';
const READY_MS = 120_000;
const LOOK_MS = 100;
/** Maximum number of pods. No test needs this many. */
const PLACES = 8;
const SECRET: Readonly<Record<string, string>> = { cookie: 'of the rehearsal', username: 'admin', password: 'secret' };

export class StatefulSetLife {
  /** URL of the Service for clients. */
  readonly url: string;
  private readonly context: Owner;
  private readonly folder: string;
  private readonly wires: NamespaceWires;
  private readonly image: Machine;
  private readonly api: KubernetesApi;
  private readonly pods: Map<number, RunningPod>;
  private readonly say: (text: string) => void;
  private started = 0;
  private isOver = false;
  /** Restarts of containers in pods that no longer exist. */
  private restartsBefore = 0;

  private constructor(
    context: Owner,
    folder: string,
    say: (text: string) => void,
    world: {
      readonly wires: NamespaceWires;
      readonly image: Machine;
      readonly api: KubernetesApi;
      readonly pods: Map<number, RunningPod>;
      readonly port: number;
    },
  ) {
    this.context = context;
    this.folder = folder;
    this.say = say;
    this.wires = world.wires;
    this.image = world.image;
    this.api = world.api;
    this.pods = world.pods;
    this.url = `amqp://${SECRET['username']}:${SECRET['password']}@127.0.0.1:${world.port}`;
  }

  /** Prepares everything except the pods. @param folder for volumes and logs */
  static async prepare(context: Owner, folder: string, say: (text: string) => void): Promise<StatefulSetLife> {
    const { machine: image } = buildImage(context, repositoryRoot, 'deploy/docker/Dockerfile');
    const wires = await NamespaceWires.open(PLACES);
    context.after(() => void wires.close()); // in case `end` is not called
    const pods = new Map<number, RunningPod>();
    const place = { set: NAME, address: wires.outside, host: API_HOST, tls: certificates.kubernetes };
    const api = await startKubernetesApi(context, place);
    const names = (name: string): string | null => {
      if (name === `${API_HOST}.cluster.local`) return wires.outside;
      return [...pods.values()].find((pod) => name === `${pod.name}.${SERVICE}.${SUFFIX}`)?.address ?? null;
    };
    await startClusterDns(context, wires.outside, names);
    let next = 0;
    const pick = (): string | null => {
      const ready = [...pods.values()].filter(({ isReady }) => isReady);
      return ready[next++ % ready.length]?.address ?? null;
    };
    const amqp = ports.find(({ name }) => name === 'amqp')!.containerPort;
    const port = await startService(context, amqp, pick);
    return new StatefulSetLife(context, folder, say, { wires, image, api, pods, port });
  }

  /** Like `kubectl scale --replicas`. Resolves when all pods are ready, or gone. */
  async scale(replicas: number): Promise<void> {
    this.api.answer = statefulSet(replicas);
    const surplus = this.ordinals.filter((ordinal) => ordinal >= replicas);
    await Promise.all(surplus.map((ordinal) => this.delete(ordinal)));
    for (let ordinal = 0; ordinal < replicas; ordinal++) if (!this.pods.has(ordinal)) this.start(ordinal);
    await this.ready();
  }

  /**
   * Like `kubectl rollout restart`: restarts the pods from the last to the first, each when the previous one
   * is ready.
   */
  async rolloutRestart(): Promise<void> {
    for (const ordinal of this.ordinals.reverse()) {
      await this.replace(ordinal);
      await this.ready();
    }
  }

  /** Like `kubectl delete pods --all`. */
  async deleteAll(): Promise<void> {
    await Promise.all(this.ordinals.map((ordinal) => this.replace(ordinal)));
    await this.ready();
  }

  /** Cuts the power of all machines for some seconds. */
  async loseAllPower(): Promise<void> {
    const { ordinals } = this;
    await Promise.all([...this.pods.values()].map((pod) => pod.kill()));
    for (const ordinal of ordinals) this.forget(ordinal);
    await delay(2000);
    for (const ordinal of ordinals) this.start(ordinal);
    await this.ready();
  }

  /** Destroys a machine with its volume. The pod starts on another machine with an empty volume. */
  async loseVolume(ordinal: number): Promise<void> {
    await this.pods.get(ordinal)!.kill();
    this.forget(ordinal);
    const volume = this.volumeOf(ordinal);
    for (const name of readdirSync(volume)) rmSync(join(volume, name), { recursive: true });
    this.start(ordinal);
  }

  /** Ends all pods. Call it before the clean-up functions run. */
  async end(): Promise<void> {
    this.isOver = true;
    await Promise.all([...this.pods.values()].map((pod) => pod.kill()));
    await this.wires.close();
  }

  /** Runs `kubectl exec POD -- warrenctl ...` and returns the output. @throws Error if it fails */
  async control(ordinal: number, ...words: readonly string[]): Promise<string> {
    const { isWell, text } = await this.pods.get(ordinal)!.exec('warrenctl', '-q', ...words);
    if (!isWell) throw new Error(text);
    return text;
  }

  async ready(): Promise<void> {
    const untilMs = performance.now() + READY_MS;
    const waiting = (): readonly RunningPod[] => [...this.pods.values()].filter(({ isReady }) => !isReady);
    while (waiting().length > 0) {
      if (performance.now() > untilMs) {
        throw new Error(`not ready after ${READY_MS / 1000} s: ${waiting().map(({ name }) => name)}`);
      }
      await delay(LOOK_MS);
    }
  }

  /** Number of times a container ended by itself or was killed because of its liveness probe. */
  get restarts(): number {
    return [...this.pods.values()].reduce((sum, pod) => sum + pod.restarts, this.restartsBefore);
  }

  nodeNameOf(ordinal: number): string {
    return `rabbit@${NAME}-${ordinal}.${SERVICE}`;
  }

  private get ordinals(): number[] {
    return [...this.pods.keys()].sort((a, b) => a - b);
  }

  private async replace(ordinal: number): Promise<void> {
    await this.delete(ordinal);
    this.start(ordinal);
  }

  private async delete(ordinal: number): Promise<void> {
    await this.pods.get(ordinal)!.delete();
    this.forget(ordinal);
  }

  private forget(ordinal: number): void {
    this.restartsBefore += this.pods.get(ordinal)!.restarts;
    this.pods.delete(ordinal);
  }

  private start(ordinal: number): void {
    if (this.isOver) return;
    const name = `${NAME}-${ordinal}`;
    const place = this.wires.placeOf((this.started++ % PLACES) + 1);
    const machine = new Machine(this.context, this.image);
    const hosts = `127.0.0.1 localhost\n${place.address} ${name}.${SERVICE}.${SUFFIX} ${name}\n`;
    const write = (text: string, path: string): string => `rm -f ${path}; printf '${text}' > ${path}`;
    machine.run(`${write(hosts, '/etc/hosts')}\n${write(resolverOf(this.wires.outside), '/etc/resolv.conf')}`);
    const { say } = this;
    const logFile = join(this.folder, `${name}.log`);
    const pod = { name, place, machine, mounts: this.mountsOf(ordinal), environment: this.environment, logFile, say };
    this.pods.set(ordinal, new RunningPod(pod));
  }

  private volumeOf(ordinal: number): string {
    const path = join(this.folder, `data-${NAME}-${ordinal}`);
    mkdirSync(path, { recursive: true });
    // The kubelet prepares new volumes like this for an fsGroup.
    chownSync(path, 0, spec.securityContext!.fsGroup!);
    chmodSync(path, 0o2775);
    return path;
  }

  private mountsOf(ordinal: number): Readonly<Record<string, string>> {
    const configuration = join(this.folder, 'configuration');
    mkdirSync(configuration, { recursive: true });
    for (const [name, text] of Object.entries(resourceOf<ConfigMap>('ConfigMap').data!)) {
      writeFileSync(join(configuration, name), text);
    }
    const folders = new Map([['data', this.volumeOf(ordinal)]]);
    for (const { name } of spec.volumes!) folders.set(name, configuration);
    const mounts = container.volumeMounts!.map(({ mountPath, name }) => [mountPath, folders.get(name)!]);
    return { ...Object.fromEntries(mounts), [ACCOUNT_DIR]: this.api.accountDir };
  }

  private get environment(): Readonly<Record<string, string>> {
    const ofContainer = container.env!.map(({ name, value, valueFrom }) => [
      name,
      value ?? SECRET[valueFrom!.secretKeyRef!.key]!,
    ]);
    return { ...this.api.environment, ...Object.fromEntries(ofContainer) };
  }
}
