/**
 * Checks a new way on which messages enter a topic exchange without a publisher: as dead letters, as unroutable messages,
 * or through a binding. Its user needs the topic permission to write every key that can take this way, because it could
 * otherwise forge keys.
 *
 * Source: RabbitMQ 4.4 checks only `x-dead-letter-routing-key`.
 */
import { ANY_KEY } from '../../../access/access.ts';
import { UnknownExchangeType } from '../../exchange/unknown-type.ts';
import type { Identity } from '../../front-end/session.ts';
import { explained, keyRefusal, permissionRefusal } from '../../publishing/permissions.ts';
import { type SessionContext, vhostOf } from '../session-context.ts';

export interface WayIn {
  readonly kind: 'dead-letters' | 'alternate' | 'binding';
  readonly exchange: string;
  /** Null if messages with any key can take the way. */
  readonly routingKey: string | null;
}

/** These are short, because AMQP 0-9-1 cuts the text of a refusal at 255 bytes. */
const REMEDIES: Readonly<Record<WayIn['kind'], string>> = {
  'dead-letters': 'use an allowed x-dead-letter-routing-key or a policy',
  alternate: 'use a policy',
  binding: 'bind one allowed key of a direct or topic exchange',
};

export function checksWaysInto(
  { checksIndirectTopics, sessionExchange }: Pick<SessionContext, 'checksIndirectTopics' | 'sessionExchange'>,
  exchange: string,
): boolean {
  return checksIndirectTopics || exchange === sessionExchange;
}

/** @throws Refusal access-refused, Undecided */
export function checkWayInto(context: SessionContext, identity: Identity, way: WayIn): void {
  const name = way.exchange;
  if (!checksWaysInto(context, name)) return;
  const exchange = vhostOf(context, identity.vhost).exchanges.get(name);
  const isKnown = exchange !== undefined && !(exchange.type instanceof UnknownExchangeType);
  if (isKnown ? !exchange.hasTopicPermissions : !mayBecomeTopic(identity, name)) return;
  const refusal = keyRefusal(identity, 'write', name, way.routingKey ?? ANY_KEY);
  if (refusal === null) return;
  const remedies = [
    ...(exchange === undefined && identity.rights.isExternal === true ? ['declare the exchange first'] : []),
    REMEDIES[way.kind],
    name === context.sessionExchange
      ? 'or allow the topic'
      : 'allow the topic, or set topic_permissions.check_indirect = false',
  ];
  throw explained(refusal, `: ${remedies.join(', ')}`);
}

/**
 * Decides on an exchange whose type is not known yet. An internal topic permission names its exchange, so it always applies.
 * A token or a login server also refuses topics for the names of other exchanges, and many applications declare their
 * dead-letter exchange after their queue. So these are not asked about an exchange that the user may declare itself.
 */
function mayBecomeTopic(identity: Identity, name: string): boolean {
  return identity.rights.isExternal !== true || permissionRefusal(identity, 'configure', 'exchange', name) !== null;
}
