/** Says which headers keep a message from matching the bindings of a headers exchange. Pure. */
import type { FieldTable, FieldValue } from '../../../../proto/amqp091/field-table.ts';
import type { Exchange } from '../../../broker/exchange/exchange.ts';
import { headersPattern, isMatch } from '../../../broker/exchange/headers.ts';
import { exactJson } from '../../messages/content.ts';

/** Maximum number of bindings that are compared with the headers. */
const COMPARED_MAX = 1000;
const LISTED_MAX = 5;

export type Headers = ReadonlyMap<string, FieldValue>;

/** Returns a phrase for each header that differs from the arguments of a binding. It is empty if the binding matches. */
export function headerMisses(bindingArguments: FieldTable, headers: Headers): readonly string[] {
  const pattern = headersPattern(bindingArguments);
  if (isMatch(pattern, headers)) return [];
  if (pattern.wanted.length === 0) return ['x-match needs any header, but the binding names none that counts'];
  return pattern.wanted
    .filter((one) => !isMatch({ isAll: true, wanted: [one] }, headers))
    .map(([name, wanted]) => {
      const found = headers.get(name);
      const expected = wanted.t === 'V' ? 'any value' : exactJson(wanted);
      return `header '${name}' is ${found === undefined ? 'missing' : exactJson(found)} (expected ${expected})`;
    });
}

/** Describes the bindings of an exchange that the fewest headers keep from matching. */
export function nearestHeaderBindings({ definition, bindingsFrom }: Exchange, headers: Headers): readonly string[] {
  if (definition.type !== 'headers') return [];
  return bindingsFrom
    .values()
    .take(COMPARED_MAX)
    .map(({ definition: binding }) => ({ binding, misses: headerMisses(binding.arguments, headers) }))
    .filter(({ misses }) => misses.length > 0)
    .toArray()
    .sort((a, b) => a.misses.length - b.misses.length)
    .slice(0, LISTED_MAX)
    .map(
      ({ binding, misses }) => `binding to ${binding.destinationKind} '${binding.destination}': ${misses.join(', ')}`,
    );
}
