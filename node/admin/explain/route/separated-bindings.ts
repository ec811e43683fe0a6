/** Reports the bindings that match a message, but whose user loses its key to a longer name. Pure. */
import { count } from '../../../base/words.ts';
import { type Finding, warning } from '../finding.ts';
import type { RouteWalk } from '../walk-types.ts';
import { describeBinding } from './suspended-bindings.ts';

const SHOWN_MAX = 20;

export const SEPARATION_ADVICE =
  'To share these keys, write the name instead of {username} in one of the two topic permissions.';

export function separatedBindings({ steps }: RouteWalk): Finding | null {
  const evidence = steps.flatMap(({ exchange: source, separated }) =>
    separated.map(({ kind, owner, ...binding }) => {
      return `${describeBinding({ ...binding, source, destinationKind: kind })}: the routing key belongs to user '${owner}'`;
    }),
  );
  if (evidence.length === 0) return null;
  const text = `The message skips ${count(evidence.length, 'matching binding')}, because {username} gives its key to a user with a longer name.`;
  return warning('longer-name', text, evidence.slice(0, SHOWN_MAX), SEPARATION_ADVICE);
}
