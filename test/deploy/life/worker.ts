/**
 * The machines of a Kubernetes cluster. A pod gets its own files, its volumes, and a network namespace with another
 * address at each start. Persistent volumes are folders that outlast their pods. The caller decides which pods run.
 */
import { execFileSync } from 'node:child_process';
import { chmodSync, chownSync, existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { Pod, Volume } from 'kubernetes-types/core/v1.js';
import { NamespaceWires } from '../../chaos/namespaces.ts';
import type { NodePlace } from '../../chaos/wires.ts';
import type { Image } from '../support/image.ts';
import { Machine } from '../support/machine.ts';
import { DOMAIN, resolverOf } from './cluster-dns.ts';
import { type ProbePeriods, RunningPod } from './pod.ts';
import { environmentOf, filesOf, type Sources } from './pod-inputs.ts';
import type { Stage } from './rehearsal.ts';

/** Maximum number of pods at a time. */
const PLACES = 8;

export class Worker {
  private readonly stage: Stage;
  private readonly periods: ProbePeriods;
  private readonly wires: NamespaceWires;
  /** All pods that were started, also those that have ended. */
  private readonly pods: RunningPod[] = [];
  private turn = 0;
  private isClosed = false;

  private constructor(stage: Stage, periods: ProbePeriods, wires: NamespaceWires) {
    this.stage = stage;
    this.periods = periods;
    this.wires = wires;
  }

  static async open(stage: Stage, periods: ProbePeriods): Promise<Worker> {
    const wires = await NamespaceWires.open(PLACES);
    stage.after(() => void wires.close()); // in case `close` is not called
    return new Worker(stage, periods, wires);
  }

  /** The address at which the pods reach this process and its DNS server. */
  get address(): string {
    return this.wires.outside;
  }

  /** @throws MissingInput if the pod has to wait */
  start(pod: Pod, image: Image, sources: Sources): RunningPod {
    if (this.isClosed) throw new Error('the rehearsal is over');
    const { stage, periods } = this;
    const [name, spec] = [pod.metadata!.name!, pod.spec!];
    const [container, ...others] = [...spec.containers, ...(spec.initContainers ?? [])];
    if (others.length > 0) throw new Error(`${name} has several containers, expected one`);
    const environment = { ...image.environment, ...environmentOf(pod, sources) };
    const mounts: Record<string, string> = {};
    for (const { name: volumeName, mountPath, subPath } of container!.volumeMounts ?? []) {
      if (subPath !== undefined) throw new Error(`${name} mounts ${subPath}, expected a whole volume`);
      const volume = spec.volumes!.find((candidate) => candidate.name === volumeName)!;
      // /var/run is a symbolic link that would lead out of the machine.
      mounts[mountPath.replace(/^\/var\/run\//, '/run/')] = this.prepare(volume, pod, sources);
    }
    const place = this.freePlace();
    const machine = new Machine(stage, image.machine);
    const fullName = spec.subdomain === undefined ? '' : `${name}.${spec.subdomain}.${DOMAIN} `;
    const hosts = `127.0.0.1 localhost\n${place.address} ${fullName}${name}\n`;
    const write = (text: string, path: string): string => `rm -f ${path}; printf '${text}' > ${path}`;
    machine.run(`${write(hosts, '/etc/hosts')}\n${write(resolverOf(this.address), '/etc/resolv.conf')}`);
    const logFile = join(stage.folder, `${name}.log`);
    const plan = { name, spec, periods, image, place, machine, mounts, environment, logFile, say: stage.say };
    const running = new RunningPod(plan);
    this.pods.push(running);
    return running;
  }

  /** Returns the folder of a persistent volume. */
  volumeOf(claim: string): string {
    return join(this.stage.folder, claim);
  }

  /** The next pod with this claim gets an empty volume. */
  destroyVolume(claim: string): void {
    rmSync(this.volumeOf(claim), { recursive: true, force: true });
  }

  /** Number of times a container of this StatefulSet ended by itself or was killed because of its liveness probe. */
  restartsOf(set: string): number {
    return this.pods.reduce((sum, pod) => sum + (pod.name.replace(/-\d+$/, '') === set ? pod.restarts : 0), 0);
  }

  /** Ends all pods. Call it before the clean-up functions run. */
  async close(): Promise<void> {
    this.isClosed = true;
    await Promise.all(this.pods.map((pod) => pod.kill()));
    await this.wires.close();
  }

  private freePlace(): NodePlace {
    for (let tries = 0; tries < PLACES; tries++) {
      const place = this.wires.placeOf((this.turn++ % PLACES) + 1);
      if (!this.pods.some((pod) => pod.address === place.address && !pod.isOver)) return place;
    }
    throw new Error(`there are more than ${PLACES} pods`);
  }

  /** Returns the folder of the volume, with the owners and modes that a kubelet sets for an fsGroup. */
  private prepare(volume: Volume, pod: Pod, sources: Sources): string {
    const { fsGroup: group = 0, fsGroupChangePolicy = 'Always' } = pod.spec!.securityContext ?? {};
    const claim = volume.persistentVolumeClaim?.claimName;
    if (claim !== undefined) {
      const folder = this.volumeOf(claim);
      if (!existsSync(folder)) mkdirSync(folder);
      else if (fsGroupChangePolicy === 'Always') execFileSync('chmod', ['-R', 'ug+rwX', folder]);
      return give(folder, group, 0o2775);
    }
    const files = filesOf(volume, pod, sources);
    const folder = mkdtempSync(join(this.stage.folder, `${pod.metadata!.name}-${volume.name}-`));
    const { defaultMode = 0o644 } = volume.configMap ?? volume.secret ?? volume.projected ?? {};
    for (const [path, text] of Object.entries(files)) {
      mkdirSync(dirname(join(folder, path)), { recursive: true });
      writeFileSync(join(folder, path), text);
      give(join(folder, path), group, defaultMode | 0o440);
    }
    return give(folder, group, volume.emptyDir === undefined ? 0o2755 : 0o2777);
  }
}

function give(path: string, group: number, mode: number): string {
  chownSync(path, 0, group);
  chmodSync(path, mode);
  return path;
}
