/**
 * Releases of the chart on a real control plane, changed with Helm and kubectl as an operator would. The release
 * `warren` is the deployment under traffic. The image of a checkout has the version of its chart as its tag.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import type { StatefulSet } from 'kubernetes-types/apps/v1.js';
import type { Pod } from 'kubernetes-types/core/v1.js';
import { repositoryRoot } from '../../../support/repository-root.ts';
import { imitateImage } from '../../support/image.ts';
import { readYaml } from '../../support/manifests.ts';
import { NAMESPACE, startClusterDns } from '../cluster-dns.ts';
import type { Data } from '../pod-inputs.ts';
import { type Deployment, SECRET, type Stage, urlOf } from '../rehearsal.ts';
import { startService } from '../service.ts';
import { Worker } from '../worker.ts';
import { Backlog } from './backlog.ts';
import { CORE, ControlPlane } from './control-plane.ts';
import { Kubelet } from './kubelet.ts';

export const RELEASE = 'warren';

const PERIODS = { readyMs: 10_000, notReadyMs: 3000 };
/** The control plane and up to six nodes share this machine, so a healthy node may pause for longer than the default. */
const VALUES = { config: 'cluster.node_timeout = 5000' };
const AMQP_PORT = 5672;
const CHANGE_MS = 300_000;
const LOOK_MS = 500;

export class ChartLife implements Deployment {
  port = 0;
  readonly perSecond = 10;
  readonly backlog = new Backlog();
  readonly worker: Worker;
  readonly plane: ControlPlane;
  readonly kubelet: Kubelet;
  /** The checkout that is installed first. */
  readonly first: string;
  private readonly stage: Stage;
  /** The values of each release. */
  private readonly values = new Map<string, object>();

  private constructor(stage: Stage, worker: Worker, plane: ControlPlane, kubelet: Kubelet, first: string) {
    this.stage = stage;
    this.worker = worker;
    this.plane = plane;
    this.kubelet = kubelet;
    this.first = first;
  }

  /** @param previous the built checkout of the release to install first. Null installs this checkout */
  static async prepare(stage: Stage, previous: string | null): Promise<ChartLife> {
    const checkouts = previous === null ? [repositoryRoot] : [previous, repositoryRoot];
    const images = new Map(checkouts.map((root) => [`warren:${versionOf(root)}`, imitateImage(stage, root)]));
    stage.say(`images: ${[...images.keys()].join(', ')}`);
    const worker = await Worker.open(stage, PERIODS);
    const plane = await ControlPlane.start(stage, worker.address);
    stage.say('the control plane runs');
    const kubelet = new Kubelet(plane, worker, images);
    await startClusterDns(stage, worker.address, (name) => kubelet.resolve(name));
    const life = new ChartLife(stage, worker, plane, kubelet, checkouts[0]!);
    life.port = await life.expose(RELEASE);
    return life;
  }

  get restarts(): number {
    return this.worker.restartsOf(RELEASE);
  }

  async install(): Promise<void> {
    await this.setSecret(RELEASE, SECRET);
    await this.apply(RELEASE, {}, this.first);
    await this.rolledOut(RELEASE);
    await this.backlog.add(urlOf(this.port));
  }

  scale(replicas: number): Promise<void> {
    return this.upgrade({ replicas });
  }

  /** The claim stays until its pod is gone. Then the StatefulSet creates both again. */
  async loseVolume(ordinal: number): Promise<void> {
    const name = `${RELEASE}-${ordinal}`;
    await this.plane.run('kubectl', 'delete', 'pvc', `data-${name}`, '--wait=false');
    const lost = this.kubelet.podOf(name)!;
    await lost.kill();
    await this.plane.run('kubectl', 'delete', 'pod', name, '--wait=false');
    await this.until(`a new ${name} runs`, () => this.kubelet.podOf(name) !== lost);
    await this.rolledOut(RELEASE);
  }

  control(...words: readonly string[]): Promise<string> {
    return this.kubelet.podOf(`${RELEASE}-0`)!.control(words);
  }

  nodeNameOf(ordinal: number): string {
    return `rabbit@${RELEASE}-${ordinal}.${RELEASE}-nodes`;
  }

  end(): Promise<void> {
    return this.worker.close();
  }

  /** Upgrades `warren` to the chart of this checkout, and waits for the pods. */
  async upgrade(changes: object = {}, ...flags: readonly string[]): Promise<void> {
    await this.apply(RELEASE, changes, repositoryRoot, flags);
    await this.rolledOut(RELEASE);
  }

  /** Installs or upgrades a release. `changes` replace top-level values of its last revision. */
  async apply(
    release: string,
    changes: object,
    checkout = repositoryRoot,
    flags: readonly string[] = [],
  ): Promise<void> {
    const file = join(this.stage.folder, `${release}-values.json`);
    this.values.set(release, { ...VALUES, ...this.values.get(release), ...changes });
    writeFileSync(file, JSON.stringify(this.values.get(release)));
    await this.plane.run(
      'helm',
      'upgrade',
      '--install',
      release,
      join(checkout, 'deploy/helm'),
      '--values',
      file,
      ...flags,
    );
  }

  async uninstall(release: string): Promise<void> {
    await this.plane.run('helm', 'uninstall', release);
    const selector = `app.kubernetes.io/name=${release}`;
    await this.until(`the pods of ${release} are gone`, async () => (await this.podsOf(selector)).length === 0);
  }

  /** Creates or replaces a Secret. */
  async setSecret(name: string, stringData: Data): Promise<void> {
    const file = join(this.stage.folder, `${name}-secret.json`);
    writeFileSync(file, JSON.stringify({ apiVersion: 'v1', kind: 'Secret', metadata: { name }, stringData }));
    await this.plane.run('kubectl', 'replace', '--force', '--filename', file);
  }

  async createClaim(name: string): Promise<void> {
    const spec = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } };
    await this.plane.call('POST', `${CORE}/persistentvolumeclaims`, { metadata: { name }, spec });
  }

  /** Returns a port on 127.0.0.1 that leads to the AMQP port of the release's Service. */
  expose(release: string): Promise<number> {
    return startService(this.stage, AMQP_PORT, () => this.kubelet.addressesOf(release).map(({ ip }) => ip));
  }

  /** Resolves when the release has the wanted pods, in their latest revision, and all are behind its Service. */
  async rolledOut(release: string): Promise<void> {
    const path = `/apis/apps/v1/namespaces/${NAMESPACE}/statefulsets/${release}`;
    await this.until(`${release} is rolled out`, async () => {
      if (this.worker.restartsOf(release) > 0) throw new Error(`a container of ${release} has ended by itself`);
      const { metadata, spec, status } = await this.plane.call<StatefulSet>('GET', path);
      const { observedGeneration, replicas, readyReplicas, updatedReplicas } = status!;
      const counts = [replicas, readyReplicas, updatedReplicas, this.kubelet.addressesOf(release).length];
      return observedGeneration === metadata!.generation && counts.every((count) => count === spec!.replicas);
    });
  }

  podsOf(selector: string): Promise<readonly Pod[]> {
    return this.plane.list(`${CORE}/pods?labelSelector=${encodeURIComponent(selector)}`);
  }

  /** @throws Error with the state of the pods and the warnings of Kubernetes if it takes too long */
  async until(goal: string, isReached: () => boolean | Promise<boolean>): Promise<void> {
    const untilMs = performance.now() + CHANGE_MS;
    while (!(await isReached())) {
      if (this.kubelet.failure !== null) throw this.kubelet.failure;
      if (performance.now() > untilMs) {
        const pods = await this.plane.run('kubectl', 'get', 'statefulsets,pods');
        const warnings = await this.plane.run('kubectl', 'events', '--types=Warning');
        const obstacles = [...this.kubelet.obstacles].map(([pod, why]) => `${pod}: ${why}`).join('\n');
        throw new Error(`expected within ${CHANGE_MS / 1000} s: ${goal}\n${pods}${warnings}${obstacles}`);
      }
      await delay(LOOK_MS);
    }
  }
}

export function versionOf(checkout: string): string {
  return readYaml<{ readonly appVersion: string }>(join(checkout, 'deploy/helm/Chart.yaml')).appVersion;
}
