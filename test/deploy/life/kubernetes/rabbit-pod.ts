/**
 * A pod that was written for RabbitMQ's image, with only the name of the image changed. It uses the entry point, has no
 * cookie of its own, and mounts its volume at the folder of its node.
 */
import assert from 'node:assert/strict';
import type { Pod } from 'kubernetes-types/core/v1.js';
import { repositoryRoot } from '../../../support/repository-root.ts';
import { Backlog } from './backlog.ts';
import { type ChartLife, versionOf } from './chart-life.ts';
import { CORE } from './control-plane.ts';

const NAME = 'rabbitmq';
const POD: Pod = {
  metadata: { name: NAME },
  spec: {
    securityContext: { runAsUser: 1000, fsGroup: 1000, runAsNonRoot: true, seccompProfile: { type: 'RuntimeDefault' } },
    volumes: [{ name: 'data', persistentVolumeClaim: { claimName: NAME } }],
    containers: [
      {
        name: NAME,
        image: `warren:${versionOf(repositoryRoot)}`,
        securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: ['ALL'] } },
        volumeMounts: [{ name: 'data', mountPath: `/var/lib/rabbitmq/mnesia/rabbit@${NAME}` }],
        readinessProbe: { exec: { command: ['rabbitmq-diagnostics', 'check_port_connectivity'] }, timeoutSeconds: 20 },
      },
    ],
  },
};

/** The second pod must start with the files whose modes the kubelet has widened, and have the messages of the first. */
export async function replaceRabbitPod(life: ChartLife): Promise<void> {
  const backlog = new Backlog();
  await life.createClaim(NAME);
  await withPod(life, (url) => backlog.add(url));
  await withPod(life, (url) => backlog.expectAt(url));
}

async function withPod(life: ChartLife, use: (url: string) => Promise<void>): Promise<void> {
  const former = life.kubelet.podOf(NAME);
  await life.plane.call('POST', `${CORE}/pods`, POD);
  await life.until(`${NAME} is ready`, () => {
    const pod = life.kubelet.podOf(NAME);
    if (pod === null || pod === former) return false;
    assert.equal(pod.restarts, 0, pod.log);
    return pod.isReady;
  });
  await use(`amqp://guest:guest@${life.kubelet.podOf(NAME)!.address}`);
  await life.plane.run('kubectl', 'delete', 'pod', NAME);
}
