/** The setting `vhost_max`. The node that gets a request checks it, so simultaneous requests can exceed it. */
import type { MetadataView } from '../../../cluster/metadata-client.ts';
import { AdminRefusal } from '../../base/admin-refusal.ts';

/** @throws AdminRefusal invalid if creating the missing vhosts would exceed the limit */
export function checkVhostMax(view: MetadataView, names: readonly string[], vhostsMax: number): void {
  const missing = [...new Set(names)].filter((name) => view.get('vhosts', name) === null);
  const firstRefused = missing[Math.max(vhostsMax - view.size('vhosts'), 0)];
  if (firstRefused === undefined) return;
  throw new AdminRefusal('invalid', `cannot create vhost '${firstRefused}': vhost limit of ${vhostsMax} is reached`);
}
