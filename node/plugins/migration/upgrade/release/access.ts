/**
 * Finds the users, bindings and exchanges that the changed rules of topic permissions affect. The previous release does not
 * report who has made a binding, so every user counts that has a permission for its destination. Pure.
 */
import { rowKey } from '../../../../../cluster/metadata/definitions.ts';
import { isSessionQueue } from '../../../../../cluster/metadata/subscription-queue.ts';
import { ANY_KEY, whenDecided } from '../../../../access/access.ts';
import { names } from '../../../../base/words.ts';
import { literalKeyOf } from '../../../../broker/topology/literal-binding.ts';
import { quotedName } from '../../plan.ts';
import {
  CHECKS_MAX,
  findingsOfRefusals,
  RIGHTS,
  rightsIn,
  routesLikeTopic,
  type TopicPermission,
  topicPermissionsOf,
} from '../../refusals.ts';
import type { Finding } from '../../review.ts';
import type { Binding, Objects, Settings } from '../cluster-facts.ts';
import { listed } from '../readiness.ts';
import { nestedNames } from './nested-names.ts';

const AFTER_FIRST_NODE =
  'first upgrade a node without publishers, and run list_bindings source_name destination_name routing_key user suspended there';

export async function accessChanges(objects: Objects, settings: Settings): Promise<readonly Finding[]> {
  const exchanges = new Map(objects.exchanges.map((it) => [rowKey(it.vhost, it.name), it]));
  const rows = topicPermissionsOf(objects);
  const bindings = await judgeBindings(objects, rows);
  const nested = nestedNames(rows);
  const backends = [...(settings.get('auth_backends.*') ?? '').matchAll(/"authz":"([^"]*)"/g)];
  const hasOtherRights = backends.some(([, name]) => name !== 'internal');
  return [
    listed(
      bindings.refused,
      'A binding stops routing if a topic permission of the user who made it refuses its key. These bindings stop if one of the named users made them.',
      `Bind each one again as a user who may read its topic. To see the user of each binding, ${AFTER_FIRST_NODE}.`,
    ),
    listed(
      bindings.restricted,
      'These exchanges have topic permissions. A binding also stops there if its user has since lost all permissions for its destination, which this command cannot see.',
      `To find such bindings, ${AFTER_FIRST_NODE}.`,
    ),
    listed(
      bindings.unchecked,
      'These exchanges have too many users and bindings, so not all affected bindings are listed.',
      `To find them, ${AFTER_FIRST_NODE}.`,
    ),
    // The previous release already checks the ways into a topic exchange that exists.
    await findingsOfRefusals(objects, objects.queues, {
      checksWaysInto: (name, vhost) => exchanges.get(rowKey(vhost, name))?.type !== 'topic',
      isPassiveFree: false,
    }),
    listed(
      bindings.carrying,
      'CC and BCC cannot carry a key over these bindings if the user who made the binding may not write that key. That applies to the named users.',
      'If publishers use CC or BCC here, unbind, and bind again as a user who may write all keys.',
    ),
    listed(
      nested.separated,
      'A key that fits the {username} rules of two users belongs to the longer name. So the first user of each pair may lose the keys of the second.',
      'To share such keys, write the name instead of {username} in one of the two rules.',
    ),
    listed(
      nested.joined,
      'The first user of each pair may gain the keys of the second, because the rule of the second lacks {username}.',
      'To keep the users apart, use {username} in both rules.',
    ),
    listed(
      hasOtherRights ? rows.map(({ user }) => `user '${user}'`) : [],
      'The topic permissions of these internal users also apply to the stored bindings of a token or a login server with the same user name.',
      'If such clients exist, restart them after the upgrade, so that they bind again.',
    ),
    listed(
      hasOtherRights ? objects.exchanges.filter(routesLikeTopic).map(quotedName) : [],
      'Tokens and login servers are asked for the topics of these exchanges.',
      'Give tokens scopes with routing keys for them, and let a login server answer for their topics.',
    ),
  ].flat();
}

async function judgeBindings(objects: Objects, rows: readonly TopicPermission[]) {
  const rights = rightsIn(objects);
  const exchanges = new Map(objects.exchanges.map((it) => [rowKey(it.vhost, it.name), it]));
  // The subscriptions of MQTT sessions need no step: their clients are refused when they subscribe.
  const stored = objects.bindings.filter(({ destination }) => !isSessionQueue(destination));
  const from = Map.groupBy(stored, (it) => rowKey(it.vhost, it.source));
  const isLiteral = ({ vhost, source, destination_type: kind, routing_key = '' }: Binding): boolean =>
    kind === 'exchange' && literalKeyOf(exchanges.get(rowKey(vhost, source))?.type ?? '', routing_key) !== null;
  const into = Map.groupBy(stored.filter(isLiteral), (it) => rowKey(it.vhost, it.destination));
  const [refused, carrying] = [new Map<Binding, string[]>(), new Map<Binding, string[]>()];
  const [restricted, unchecked]: [string[], string[]] = [[], []];
  let checksLeft = CHECKS_MAX;
  for (const { user, vhost, exchange: name } of rows) {
    const key = rowKey(vhost, name);
    const exchange = exchanges.get(key);
    if (exchange === undefined || !(exchange.type === 'topic' || routesLikeTopic(exchange))) continue;
    const [outgoing, incoming] = [from.get(key) ?? [], into.get(key) ?? []];
    checksLeft -= outgoing.length + incoming.length;
    if (checksLeft < 0) {
      unchecked.push(quotedName(exchange));
      continue;
    }
    const may = (kind: 'read' | 'write', topic: string) =>
      whenDecided(() => rights.isTopicAllowed(user, vhost, name, kind, topic, null));
    for (const binding of outgoing) {
      if (await may('read', binding.routing_key ?? '')) continue;
      if (RIGHTS.some((kind) => rights.isAllowed(user, vhost, kind, binding.destination))) {
        refused.getOrInsert(binding, []).push(user);
      } else if (restricted.at(-1) !== quotedName(exchange)) restricted.push(quotedName(exchange));
    }
    for (const binding of incoming) {
      if (!rights.isAllowed(user, vhost, 'read', binding.source) || (await may('write', ANY_KEY))) continue;
      if (await may('write', binding.routing_key ?? '')) carrying.getOrInsert(binding, []).push(user);
    }
  }
  return { refused: labelsOf(refused), carrying: labelsOf(carrying), restricted, unchecked };
}

function labelsOf(usersByBinding: ReadonlyMap<Binding, readonly string[]>): readonly string[] {
  return [...usersByBinding].map(
    ([{ vhost, source, destination, destination_type: kind, routing_key: key }, users]) => {
      return `'${key}' from '${source}' to ${kind} ${quotedName({ vhost, name: destination })} (user ${names(users)})`;
    },
  );
}
