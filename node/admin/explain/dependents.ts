/** Finds what stops working when a user, a virtual host, a queue, an exchange or an upstream is deleted. */

import { unescape as decoded } from 'node:querystring';
import { type ParameterDefinition, type PolicyDefinition, rowKey } from '../../../cluster/metadata/definitions.ts';
import { isInternalQueue } from '../../../cluster/metadata/internal-queue.ts';
import type { MetadataView } from '../../../cluster/metadata-client.ts';
import { compilePattern } from '../../../proto/base/patterns/pattern.ts';
import { isObject } from '../../../proto/base/text/json.ts';
import { Slices } from '../../base/slices.ts';
import { type Actor, isAdministrator } from '../actor.ts';
import type { ObjectOperations } from '../objects/object-operations.ts';
import type { Dependent } from './finding-types.ts';
import { queuesAfter } from './queue/dead-letter-facts.ts';

const LISTED_MAX = 500;
const LINK_KINDS: Readonly<Record<string, Dependent['kind']>> = { shovel: 'shovel', 'federation-upstream': 'upstream' };
/** A URI without a host, which leads to this cluster. */
const LOCAL_URI = /^amqps?:\/\/(?:[^/@]*@)?(?:\/([^?]*))?(?:\?|$)/i;
const URI_VHOST = /^amqps?:\/\/[^/?]*(?:\/([^?]*))?/i;
const URI_KEYS = ['uri', 'src-uri', 'dest-uri'];
const URI_USER = /^amqps?:\/\/([^/?:@]+)[^/?]*@/i;

/** Returns the links that run with the user's permissions, or have its name in a URI. */
export function dependentsOfUser(view: MetadataView, user: string): readonly Dependent[] {
  const found = linksOf(view).flatMap(({ parameter, ...link }): Dependent[] => {
    if (parameter.user === user) return [{ ...link, effect: 'stops, because this user has set it' }];
    const users = URI_KEYS.flatMap((key) => partsOf(parameter, key, URI_USER));
    return users.includes(user)
      ? [{ ...link, effect: 'has this user in a URI, and stops if that leads to this cluster' }]
      : [];
  });
  return found.slice(0, LISTED_MAX);
}

/** Returns the links of other virtual hosts that have this one in a URI. */
export function dependentsOfVhost(view: MetadataView, vhost: string): readonly Dependent[] {
  return linksOf(view).flatMap(({ parameter, ...link }) => {
    const unnamed = link.kind === 'shovel' ? '/' : link.vhost;
    const isIn = (pattern: RegExp) =>
      URI_KEYS.flatMap((key) => partsOf(parameter, key, pattern)).some((path) => (path || unnamed) === vhost);
    if (link.vhost === vhost || !isIn(URI_VHOST)) return [];
    return {
      ...link,
      effect: isIn(LOCAL_URI)
        ? 'connects to it, and stops'
        : 'has it in a URI, and stops if that leads to this cluster',
    };
  });
}

/** Returns the names of the policies that use an upstream: by its name, by a pattern, or by a set. */
export function policiesOfUpstream(view: MetadataView, vhost: string, name: string): readonly string[] {
  return [...view.rows('policies')]
    .filter((policy) => policy.vhost === vhost && usesOfUpstream(view, vhost, name, policy.definition).length > 0)
    .map(({ name }) => name);
}

/** Returns one object for each use of an upstream by a policy. It has the fields that a set overrides. */
export function usesOfUpstream(
  view: MetadataView,
  vhost: string,
  name: string,
  policy: PolicyDefinition['definition'],
) {
  const { 'federation-upstream-set': set, 'federation-upstream-pattern': text } = policy;
  const pattern = typeof text === 'string' ? compilePattern(text) : null;
  const isMatched = pattern?.type === 'pattern' && pattern.test(name) === 'match';
  const entries: unknown[] =
    policy['federation-upstream'] === name || set === 'all' || isMatched
      ? [{ upstream: name }]
      : [view.get('parameters', rowKey('federation-upstream-set', vhost, String(set)))?.value].flat();
  return entries.filter(isObject).filter((entry) => entry['upstream'] === name);
}

export async function dependentsOfResource(
  { declared: view, parts }: ObjectOperations,
  actor: Actor,
  kind: 'queue' | 'exchange',
  name: string,
): Promise<readonly Dependent[]> {
  const vhost = parts.broker.topology.vhosts.get(actor.vhost);
  if (vhost === undefined) return [];
  const found: Dependent[] = [];
  for (const { parameter, ...link } of linksOf(view)) {
    const shown =
      link.vhost === vhost.name || isAdministrator(actor.user) ? link : { ...link, vhost: null, name: null };
    for (const [side, role] of [
      ['src', 'source'],
      ['dest', 'destination'],
    ]) {
      const isHere = partsOf(parameter, `${side}-uri`, LOCAL_URI).some((path) => (path || '/') === vhost.name);
      if (isHere && fieldOf(parameter, `${side}-${kind}`) === name)
        found.push({ ...shown, effect: `has it as its ${role}` });
    }
  }
  for (const { definition, alternateExchange } of kind === 'exchange' ? vhost.exchanges.values() : []) {
    if (alternateExchange !== name) continue;
    found.push({ kind, vhost: vhost.name, name: definition.name, effect: 'sends its unroutable messages here' });
  }
  const bound = [...(vhost.queues.get(name)?.bindingsTo ?? [])].map(({ definition }) => definition.source);
  const slices = new Slices();
  for (const { queue } of [...vhost.queues.values()]) {
    const { definition, settings } = queue;
    const exchange = settings.deadLetterExchange;
    if (exchange === null || isInternalQueue(definition) || (kind === 'queue' && definition.name === name)) continue;
    await slices.pause();
    const isDependent =
      kind === 'exchange' ? exchange === name : (queuesAfter(vhost, queue)?.includes(name) ?? bound.includes(exchange));
    if (isDependent)
      found.push({ kind: 'queue', vhost: vhost.name, name: definition.name, effect: 'sends its dead letters here' });
  }
  return found.slice(0, LISTED_MAX);
}

export function linksOf(view: MetadataView) {
  return [...view.rows('parameters')]
    .filter(({ component }) => Object.hasOwn(LINK_KINDS, component))
    .map((parameter) => ({
      kind: LINK_KINDS[parameter.component]!,
      vhost: parameter.vhost,
      name: parameter.name,
      parameter,
    }));
}

function fieldOf({ value }: ParameterDefinition, key: string): unknown {
  return isObject(value) ? value[key] : undefined;
}

/** Returns the decoded group of the pattern, for each URI under the key that matches. */
function partsOf(parameter: ParameterDefinition, key: string, pattern: RegExp): string[] {
  const matches = [fieldOf(parameter, key)].flat().map((uri) => (typeof uri === 'string' ? pattern.exec(uri) : null));
  return matches.flatMap((match) => (match === null ? [] : [decoded(match[1] ?? '')]));
}
