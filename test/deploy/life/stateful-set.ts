/**
 * Simulates the parts of a Kubernetes cluster that Warren's manifests need: the StatefulSet controller, the
 * endpoints of the Services, and the API that the pods use.
 *
 * Source: Kubernetes, "StatefulSets", with `podManagementPolicy: Parallel`.
 */
import { setTimeout as delay } from 'node:timers/promises';
import type { ConfigMap, PodSpec } from 'kubernetes-types/core/v1.js';
import { patiently } from '../../chaos/patiently.ts';
import { certificates } from '../../cluster/transport/support/tls-certificates.ts';
import { type KubernetesApi, startKubernetesApi, statefulSet } from '../../support/kubernetes-api.ts';
import { repositoryRoot } from '../../support/repository-root.ts';
import { type Image, imitateImage } from '../support/image.ts';
import { readPod, resourceOf } from '../support/manifests.ts';
import { DOMAIN, NAMESPACE, startClusterDns } from './cluster-dns.ts';
import type { RunningPod } from './pod.ts';
import { type Deployment, SECRET, STATUS_MS, type Stage } from './rehearsal.ts';
import { startService } from './service.ts';
import { Worker } from './worker.ts';

const { set, spec, container, ports } = readPod();
const NAME = set.metadata.name;
const SERVICE = set.spec!.serviceName;
const API_HOST = 'kubernetes.default.svc';
const ACCOUNT_MOUNT = { name: 'account', mountPath: '/var/run/secrets/kubernetes.io/serviceaccount' };
const PERIODS = { readyMs: 2000, notReadyMs: 300 };
const READY_MS = 120_000;
const LOOK_MS = 100;

export class StatefulSetLife implements Deployment {
  port = 0;
  readonly perSecond = 50;
  private readonly worker: Worker;
  private readonly image: Image;
  private readonly api: KubernetesApi;
  private readonly pods = new Map<number, RunningPod>();

  private constructor(worker: Worker, image: Image, api: KubernetesApi) {
    this.worker = worker;
    this.image = image;
    this.api = api;
  }

  /** Prepares everything except the pods. */
  static async prepare(stage: Stage): Promise<StatefulSetLife> {
    const image = imitateImage(stage, repositoryRoot);
    stage.say('the image is built');
    const worker = await Worker.open(stage, PERIODS);
    const { address } = worker;
    const api = await startKubernetesApi(stage, { set: NAME, address, host: API_HOST, tls: certificates.kubernetes });
    const life = new StatefulSetLife(worker, image, api);
    const pods = (): readonly RunningPod[] => [...life.pods.values()];
    await startClusterDns(stage, address, (name) => {
      if (name === `${API_HOST}.cluster.local`) return address;
      return pods().find((pod) => name === `${pod.name}.${SERVICE}.${DOMAIN}`)?.address ?? null;
    });
    const amqp = ports.find(({ name }) => name === 'amqp')!.containerPort;
    life.port = await startService(stage, amqp, () => pods().flatMap((pod) => (pod.isReady ? [pod.address] : [])));
    return life;
  }

  install(): Promise<void> {
    return this.scale(3);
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
    this.pods.clear();
    await delay(2000);
    for (const ordinal of ordinals) this.start(ordinal);
    await this.ready();
  }

  /** The first pod must stop being ready while the others are silent, and form a majority with their replacements. */
  async loseMajority(): Promise<void> {
    const lost = this.ordinals.slice(1);
    for (const ordinal of lost) this.pods.get(ordinal)!.hang();
    await patiently(READY_MS, async () => {
      if (this.pods.get(0)!.isReady) throw new Error('a pod that is cut off is still ready');
    });
    for (const ordinal of lost) {
      await this.pods.get(ordinal)!.kill();
      this.start(ordinal);
    }
    await this.ready();
  }

  /** Destroys a machine with its volume. As in the runbook, the node is removed before its pod starts with an empty volume. */
  async loseVolume(ordinal: number): Promise<void> {
    await this.pods.get(ordinal)!.kill();
    this.worker.destroyVolume(claimOf(ordinal));
    await patiently(STATUS_MS, () => this.control('forget_cluster_node', this.nodeNameOf(ordinal)));
    this.start(ordinal);
    await this.ready();
  }

  end(): Promise<void> {
    return this.worker.close();
  }

  control(...words: readonly string[]): Promise<string> {
    return this.pods.get(0)!.control(words);
  }

  private async ready(): Promise<void> {
    const untilMs = performance.now() + READY_MS;
    const waiting = (): readonly RunningPod[] => [...this.pods.values()].filter(({ isReady }) => !isReady);
    while (waiting().length > 0) {
      if (performance.now() > untilMs) {
        throw new Error(`not ready after ${READY_MS / 1000} s: ${waiting().map(({ name }) => name)}`);
      }
      await delay(LOOK_MS);
    }
  }

  get restarts(): number {
    return this.worker.restartsOf(NAME);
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
    this.pods.delete(ordinal);
  }

  private start(ordinal: number): void {
    const name = `${NAME}-${ordinal}`;
    const { api } = this;
    const pod = this.worker.start({ metadata: { name, namespace: NAMESPACE }, spec: specOf(ordinal) }, this.image, {
      environment: api.environment,
      token: api.account.token,
      dataOf: (kind, name) => {
        if (kind === 'ConfigMap') return resourceOf<ConfigMap>(kind, name).data!;
        return { [NAME]: SECRET, [ACCOUNT_MOUNT.name]: api.account }[name] ?? null;
      },
    });
    this.pods.set(ordinal, pod);
  }
}

function claimOf(ordinal: number): string {
  return `data-${NAME}-${ordinal}`;
}

/** Returns the template with the additions of the StatefulSet controller and the API server. */
function specOf(ordinal: number): PodSpec {
  return {
    ...spec,
    subdomain: SERVICE,
    containers: [{ ...container, volumeMounts: [...container.volumeMounts!, ACCOUNT_MOUNT] }],
    volumes: [
      ...spec.volumes!,
      { name: 'data', persistentVolumeClaim: { claimName: claimOf(ordinal) } },
      { name: ACCOUNT_MOUNT.name, secret: { secretName: ACCOUNT_MOUNT.name } },
    ],
  };
}
