/** Reports the bindings that match a message, but are suspended. Pure. */
import type { BindingDefinition } from '../../../../cluster/metadata/definitions.ts';
import { count } from '../../../base/words.ts';
import { type Finding, warning } from '../finding.ts';
import type { RouteWalk } from '../walk-types.ts';

const SHOWN_MAX = 20;

export const TAKEOVER_ADVICE =
  'A suspended binding routes nothing. To keep its messages, bind it again as a user who may read the topic.';

export function describeBinding(binding: Omit<BindingDefinition, 'vhost' | 'arguments'>): string {
  const { user, source, destinationKind, destination, routingKey } = binding;
  return `the binding of user '${user}' from exchange '${source}' to ${destinationKind} '${destination}' with key '${routingKey}'`;
}

export function suspendedBindings({ steps }: RouteWalk): Finding | null {
  const evidence = steps.flatMap(({ exchange: source, suspended }) =>
    suspended.map(({ kind, ...binding }) => describeBinding({ ...binding, source, destinationKind: kind })),
  );
  if (evidence.length === 0) return null;
  const text = `The message matches ${count(evidence.length, 'suspended binding')}: a topic permission of the binding's user refuses its key.`;
  return warning('binding-suspended', text, evidence.slice(0, SHOWN_MAX), TAKEOVER_ADVICE);
}
