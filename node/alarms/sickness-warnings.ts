/** Warns about every sick node of the cluster, with the cause and the remedy. */
import type { Health } from '../../cluster/drivers/health.ts';
import type { Sickness } from '../../proto/peer/member-frames.ts';
import type { Warnings } from './warnings.ts';

const TEXTS: Readonly<Record<Sickness, string>> = {
  'stalled-disk': 'its disk has stalled; check its volume',
  'full-disk': 'its disk is full; free space there, or consume or delete messages',
  'slow-disk': 'its disk is much slower than those of its peers; check its volume and load',
  'slow-process': 'its process is throttled or overloaded; check its CPU limit and load',
  'slow-network': 'its network is much slower than that of its peers; check its links',
};
const EFFECT =
  'Where other replicas suffice, it leads no queue and is out of sync until it has been healthy for a while';

export function warnAboutSickness(health: Health, warnings: Warnings, nameOf: (nodeId: string) => string): void {
  health.subscribe((nodeId) => {
    const { sickness } = health.of(nodeId);
    const node = nameOf(nodeId);
    const name = `sickness of ${nodeId}`;
    if (sickness === null) warnings.clear(name);
    else warnings.raise(name, `${node} is sick: ${TEXTS[sickness]}. ${EFFECT}`, { node, cause: sickness });
  });
}
