/**
 * Peer discovery in a StatefulSet whose size is not configured. Asks the Kubernetes API which pods must agree before a
 * cluster is founded:
 *
 *   the role permits   pods start    founders
 *   the StatefulSet    in parallel   all replicas
 *   the StatefulSet    in order      the pods that exist, because the next one is created only when these are ready
 *   only endpoints     either way    pod 0 up to the highest pod of the service, ready or not
 *
 * Two pods may get different answers, so a majority is not enough. The founders always include the first pod, and all
 * of them must answer. A first pod that has lost its disk therefore waits for the other pods, even across a partition.
 */
import { readFileSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import type { Founders } from '../../cluster/drivers/discovery.ts';
import type { NodeConfig } from '../config/config.ts';
import { type Pod, podOf, podsOf } from '../config/stateful-set.ts';
import { KubernetesApi, type Unknown } from './kubernetes-api.ts';

const EVERY_MS = 1000;
const PATIENCE_MS = 5000;
/**
 * A count of existing pods is trusted after this many equal answers in a row, because the API reports new pods with a
 * delay.
 */
export const STABLE_ANSWERS = 5;
/** The same limit as that of `cluster_formation.target_cluster_size_hint`. */
const PODS_MAX = 1000;

export interface FoundPods extends Founders {
  /** Names of the nodes to dial. Any of them may belong to a cluster already. */
  readonly peers: readonly string[];
}

interface PodCount {
  readonly type: 'known';
  readonly firstOrdinal: number;
  readonly founderCount: number;
  /** The size of the StatefulSet, or null if it can't be read. */
  readonly replicas: number | null;
}

export class PodSearch {
  private readonly api: KubernetesApi;
  private readonly name: string;
  private readonly pod: Pod;
  private readonly service: string;
  private firstOrdinal = 0;
  /**
   * The ordinal after that of the last founder. It never decreases, because a pod that has disappeared may return with
   * the data of a cluster.
   */
  private endOrdinal = 0;
  private equalAnswers = 0;

  /** @param name name of this node */
  constructor(values: NodeConfig, name: string, environment: Readonly<Record<string, string | undefined>>) {
    const { kubernetesTokenFile: token, kubernetesCaFile: ca, kubernetesNamespaceFile: namespace } = values;
    const world = { environment, readFile: (path: string) => readFileSync(path, 'utf8') };
    this.api = new KubernetesApi(world, { token, ca, namespace }, PATIENCE_MS);
    this.name = name;
    this.pod = podOf(name);
    this.service = values.discoveryPodService || environment['K8S_SERVICE_NAME'] || this.pod.service || 'rabbitmq';
  }

  /** Calls `onFound` once per second, until `signal` is aborted. */
  async run(signal: AbortSignal, onFound: (found: FoundPods) => void): Promise<void> {
    while (!signal.aborted) {
      const found = await this.ask();
      if (signal.aborted) return;
      onFound(found);
      await pause(EVERY_MS, undefined, { ref: false });
    }
  }

  async ask(): Promise<FoundPods> {
    const count = await this.count();
    if (count.type === 'unknown') {
      this.equalAnswers = 0;
      const remedy = 'without the Kubernetes API, set cluster_formation.target_cluster_size_hint';
      return this.found(2, `the pods of ${this.pod.set} are not known: ${count.why}; ${remedy}`);
    }
    const { firstOrdinal, replicas } = count;
    const endOrdinal = Math.max(this.endOrdinal, firstOrdinal + count.founderCount, this.pod.ordinal + 1);
    this.equalAnswers = endOrdinal === this.endOrdinal ? this.equalAnswers + 1 : 1;
    this.firstOrdinal = firstOrdinal;
    this.endOrdinal = endOrdinal;
    const { founderCount } = this;
    const isComplete = founderCount === replicas || this.equalAnswers >= STABLE_ANSWERS;
    const obstacle = `pods of ${this.pod.set} so far: ${founderCount}; waiting a few seconds for more`;
    return this.found(replicas ?? 0, isComplete ? null : obstacle);
  }

  private get founderCount(): number {
    return this.endOrdinal - this.firstOrdinal;
  }

  private found(peersMin: number, obstacle: string | null): FoundPods {
    const peers = podsOf(this.name, Math.min(PODS_MAX, Math.max(peersMin, this.founderCount)), this.firstOrdinal);
    return { peers, names: peers.slice(0, this.founderCount), obstacle };
  }

  private async count(): Promise<PodCount | Unknown> {
    const { pod, service } = this;
    const set = await this.api.statefulSet(pod.set);
    if (set.type === 'known') {
      const { firstOrdinal, replicas, podCount, isOrdered } = set;
      return { type: 'known', firstOrdinal, replicas, founderCount: Math.max(podCount, isOrdered ? 0 : replicas) };
    }
    // Endpoints may list fewer pods than the set has, so a temporary failure must not make them decide.
    if (set.status !== 403 && set.status !== 404) return set;
    const endpoints = await this.api.endpoints(service);
    if (endpoints.type === 'unknown')
      return { type: 'unknown', why: [...new Set([set.why, endpoints.why])].join('; ') };
    const ordinals = endpoints.pods.flatMap((other) => {
      const match = /^(.+)-(\d+)$/.exec(other);
      return match?.[1] === pod.set ? [Number(match[2])] : [];
    });
    // A list without this pod is outdated, or belongs to another application.
    if (!ordinals.includes(pod.ordinal)) return { type: 'unknown', why: `service ${service} does not list this pod` };
    return { type: 'known', firstOrdinal: 0, replicas: null, founderCount: Math.max(...new Set(ordinals)) + 1 };
  }
}
