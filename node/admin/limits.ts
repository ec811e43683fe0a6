/**
 * Converts the limits of users and virtual hosts from and to RabbitMQ's names. -1 means no limit and is not shown. Pure.
 */
import type { UserDefinition, VhostDefinition } from '../../cluster/metadata/definitions.ts';
import { AdminRefusal } from './operations.ts';
import { parseOperatorJson } from './operator-json.ts';

export type NamedLimits = Readonly<Record<string, number>>;
type UserLimits = Pick<UserDefinition, 'maxConnections' | 'maxChannels'>;
type VhostLimits = Pick<VhostDefinition, 'maxConnections' | 'maxQueues'>;

export function namedUserLimits({ maxChannels, maxConnections }: UserLimits): NamedLimits {
  return withoutNone({ 'max-channels': maxChannels, 'max-connections': maxConnections });
}

export function namedVhostLimits({ maxConnections, maxQueues }: VhostLimits): NamedLimits {
  return withoutNone({ 'max-connections': maxConnections, 'max-queues': maxQueues });
}

/** Returns only the limits that are named. */
export function givenUserLimits(named: NamedLimits): Partial<UserLimits> {
  const { 'max-connections': maxConnections, 'max-channels': maxChannels } = named;
  return {
    ...(maxConnections === undefined ? {} : { maxConnections }),
    ...(maxChannels === undefined ? {} : { maxChannels }),
  };
}

/** Returns both limits, with -1 for a limit that is not named. */
export function vhostLimits(named: NamedLimits): VhostLimits {
  return { maxConnections: named['max-connections'] ?? -1, maxQueues: named['max-queues'] ?? -1 };
}

/** @throws AdminRefusal invalid */
export function parseUserLimits(json: string): NamedLimits {
  return parse(json, ['max-connections', 'max-channels'], 'user-limits', (mistake) => mistake);
}

/** @throws AdminRefusal invalid */
export function parseVhostLimits(json: string): NamedLimits {
  return parse(json, ['max-connections', 'max-queues'], 'limits', (mistake) => `Validation failed\n\n${mistake}\n`);
}

/** Returns the change that sets one limit of a virtual host. @throws AdminRefusal invalid */
export function parseVhostLimit(name: string, value: unknown): Partial<VhostLimits> {
  const { maxConnections, maxQueues } = vhostLimits(parseVhostLimits(JSON.stringify({ [name]: value })));
  return name === 'max-queues' ? { maxQueues } : { maxConnections };
}

function parse(
  json: string,
  names: readonly string[],
  what: string,
  textOf: (mistakes: string) => string,
): NamedLimits {
  const given = parseOperatorJson(json, 'invalid');
  const mistakes = mistakesIn(given, names, what);
  if (mistakes.length > 0) throw new AdminRefusal('invalid', textOf(mistakes.join('\n')));
  // Safe: `mistakesIn` has checked that it is an object of integers. Any negative number means no limit.
  const limits = Object.entries(given as NamedLimits);
  return Object.fromEntries(limits.map(([name, value]) => [name, Math.max(value, -1)]));
}

/** Returns RabbitMQ's messages, with JSON instead of Erlang terms. */
function mistakesIn(given: unknown, names: readonly string[], what: string): readonly string[] {
  if (typeof given !== 'object' || given === null || Array.isArray(given)) {
    return [`${what} not an object ${JSON.stringify(given)}`];
  }
  const entries = Object.entries(given);
  const unknown = entries.filter(([name]) => !names.includes(name));
  const odd = entries.filter(([name, value]) => names.includes(name) && !Number.isSafeInteger(value));
  return [
    ...(unknown.length === 0 ? [] : [`Unrecognised terms ${JSON.stringify(Object.fromEntries(unknown))} in ${what}`]),
    ...odd.map(([name, value]) => `${name} should be a number, actually was ${JSON.stringify(value)}`),
  ];
}

function withoutNone(limits: NamedLimits): NamedLimits {
  return Object.fromEntries(Object.entries(limits).filter(([, value]) => value !== -1));
}
