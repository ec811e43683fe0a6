/** Asks the Kubernetes API how many pods a StatefulSet should have, for `warrenctl pre_stop`. */
import { KubernetesApi, type PodWorld, type StatefulSet, type Unknown } from '../../discovery/kubernetes-api.ts';

export type WantedPods = Pick<StatefulSet, 'type' | 'replicas' | 'firstOrdinal' | 'isEnding'>;
export type WantedAnswer = WantedPods | Unknown;

/**
 * @param set name of the StatefulSet
 * @param accountDir directory with the files of the service account
 * @param patienceMs time-out for the whole answer
 */
export async function askWantedPods(
  world: PodWorld,
  set: string,
  accountDir: string,
  patienceMs: number,
): Promise<WantedAnswer> {
  const files = { token: `${accountDir}/token`, ca: `${accountDir}/ca.crt`, namespace: `${accountDir}/namespace` };
  const answer = await new KubernetesApi(world, files, patienceMs).statefulSet(set);
  if (answer.type === 'unknown') return answer;
  const { type, replicas, firstOrdinal, isEnding } = answer;
  return { type, replicas, firstOrdinal, isEnding };
}
