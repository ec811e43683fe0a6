/** Asks the Kubernetes API how many pods a StatefulSet should have, for `warrenctl pre_stop`. */
import { setTimeout as pause } from 'node:timers/promises';
import { KubernetesApi, type PodWorld, type StatefulSet, type Unknown } from '../../discovery/kubernetes-api.ts';

/** Time before a busy API is asked again. */
const RETRY_MS = 500;

export type WantedPods = Pick<StatefulSet, 'type' | 'replicas' | 'firstOrdinal' | 'isEnding'>;
export type WantedAnswer = WantedPods | Unknown;

/**
 * @param set name of the StatefulSet
 * @param accountDir directory with the files of the service account
 * @param patienceMs time-out for the whole answer, including retries
 */
export async function askWantedPods(
  world: PodWorld,
  set: string,
  accountDir: string,
  patienceMs: number,
): Promise<WantedAnswer> {
  const files = { token: `${accountDir}/token`, ca: `${accountDir}/ca.crt`, namespace: `${accountDir}/namespace` };
  const startMs = performance.now();
  const answer = await new KubernetesApi(world, files, patienceMs).statefulSet(set);
  if (answer.type === 'unknown') {
    const { status = 0 } = answer;
    const leftMs = Math.floor(patienceMs - (performance.now() - startMs) - RETRY_MS);
    if ((status !== 429 && status < 500) || leftMs < RETRY_MS) return answer;
    await pause(RETRY_MS);
    return askWantedPods(world, set, accountDir, leftMs);
  }
  const { type, replicas, firstOrdinal, isEnding } = answer;
  return { type, replicas, firstOrdinal, isEnding };
}
