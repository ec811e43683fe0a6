/**
 * Converts the limits of users and virtual hosts from and to RabbitMQ's names. Pure.
 *
 * A negative limit restricts nothing. In the metadata, -1 means that no limit is set. Tools such as Ansible set -1 and
 * expect to read it back, so a negative limit is stored one lower than it was given.
 */
import type { UserDefinition, VhostDefinition } from '../../../cluster/metadata/definitions.ts';
import { AdminRefusal } from '../../base/admin-refusal.ts';
import { parseOperatorJson } from '../operator-json.ts';

export type NamedLimits = Readonly<Record<string, number>>;
type UserLimits = Pick<UserDefinition, 'maxConnections' | 'maxChannels'>;
type VhostLimits = Pick<VhostDefinition, 'maxConnections' | 'maxQueues'>;

const NOT_SET = -1;

/** Returns the stored form of a limit. @param given null or undefined if no limit is set */
export function storedLimit(given: number | null | undefined): number {
  if (given === null || given === undefined) return NOT_SET;
  return given < 0 ? Math.max(given - 1, Number.MIN_SAFE_INTEGER) : given;
}

export function namedUserLimits({ maxChannels, maxConnections }: UserLimits): NamedLimits {
  return setLimits({ 'max-channels': maxChannels, 'max-connections': maxConnections });
}

export function namedVhostLimits({ maxConnections, maxQueues }: VhostLimits): NamedLimits {
  return setLimits({ 'max-connections': maxConnections, 'max-queues': maxQueues });
}

/** Returns the change of the limits that are named. Null removes a limit. */
export function givenUserLimits(named: Readonly<Record<string, number | null>>): Partial<UserLimits> {
  const { 'max-connections': maxConnections, 'max-channels': maxChannels } = named;
  return {
    ...(maxConnections === undefined ? {} : { maxConnections: storedLimit(maxConnections) }),
    ...(maxChannels === undefined ? {} : { maxChannels: storedLimit(maxChannels) }),
  };
}

/** Returns both limits. A limit that is not named is not set. */
export function vhostLimits(named: NamedLimits): VhostLimits {
  return { maxConnections: storedLimit(named['max-connections']), maxQueues: storedLimit(named['max-queues']) };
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

/** Returns the change that removes one limit of a virtual host. @throws AdminRefusal invalid */
export function withoutVhostLimit(name: string): Partial<VhostLimits> {
  return Object.fromEntries(Object.keys(parseVhostLimit(name, 0)).map((field) => [field, NOT_SET]));
}

function parse(
  json: string,
  names: readonly string[],
  what: string,
  refusalText: (mistakes: string) => string,
): NamedLimits {
  const given = parseOperatorJson(json, 'invalid');
  const mistakes = mistakesIn(given, names, what);
  if (mistakes.length > 0) throw new AdminRefusal('invalid', refusalText(mistakes.join('\n')));
  return given as NamedLimits; // `mistakesIn` has checked that it is an object of integers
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

/** Returns the limits that are set, as they were given. */
function setLimits(stored: NamedLimits): NamedLimits {
  const set = Object.entries(stored).filter(([, value]) => value !== NOT_SET);
  return Object.fromEntries(set.map(([name, value]) => [name, value < 0 ? value + 1 : value]));
}
