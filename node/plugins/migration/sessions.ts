/**
 * Converts persistent MQTT sessions between RabbitMQ and Warren. Their messages move like those of any queue.
 *
 * Both brokers give the queues the same names. RabbitMQ keeps the expiry in `x-expires`, and only the key of a filter.
 * An adopted binding gets no filter either, so it matches the same topics as before, with a dot or with a slash.
 *
 * Source: the exported definitions of RabbitMQ 3.13.7 and 4.2.5. Only the latter include the options of MQTT 5.
 */

import { rowKey } from '../../../cluster/metadata/definitions.ts';
import type { Tables } from '../../../cluster/metadata/features.ts';
import {
  durableQueueArguments,
  IDENTIFIER_ARGUMENT,
  NO_LOCAL_ARGUMENT,
  RETAIN_AS_PUBLISHED_ARGUMENT,
  sessionOfQueue,
} from '../../../cluster/metadata/subscription-queue.ts';
import { definitionsText } from '../../../proto/amqp091/definitions-json.ts';
import { propose } from '../../admin/metadata-proposer.ts';
import type { ServedNode } from '../../plugin-host/built-in.ts';
import type { Definitions } from './items.ts';

const OPTIONS_ARGUMENT = 'x-mqtt-subscription-opts';
const RECORDS_PER_STEP = 256;

type Fields = Readonly<Record<string, unknown>>;
type Queue = NonNullable<Definitions['queues']>[number] & { readonly durable?: boolean };
type Binding = NonNullable<Definitions['bindings']>[number] & {
  readonly routing_key?: string;
  readonly arguments?: Fields;
};

export interface Sessions {
  readonly queues: readonly Queue[];
  readonly bindings: readonly Binding[];
}

/** Creates the sessions that the old broker has in a vhost. It removes nothing, and can be repeated. */
export async function adoptSessions(node: ServedNode, vhost: string, definitions: Definitions): Promise<void> {
  const { metadata, nodeId, incarnation, time } = node;
  const old = sessionsIn(definitions, vhost);
  if (old.queues.length === 0) return;
  // The records come first: one of an earlier migration could otherwise expire, and take the queues along.
  for (const expiries = [...expiriesOf(old)]; expiries.length > 0;) {
    const step = expiries.splice(0, RECORDS_PER_STEP).map(([clientId, expirySeconds]) => {
      const stored = metadata.view.get('mqttSessions', rowKey(vhost, clientId));
      if (stored?.disconnectedAtMs === null) return null;
      const known = stored ?? { vhost, clientId, version: 0, will: null, sharedQueues: [] };
      const owner = { nodeId, incarnation, connectionId: null };
      const session = { ...known, owner, disconnectedAtMs: time.nowMs(), expirySeconds };
      return propose(metadata, { type: 'put-mqtt-session', session });
    });
    await Promise.all(step);
  }
  const { queues, bindings } = sessionsForWarren(old, node.config.values.sessionQueueType);
  const isBound = ({ source, destination, routing_key: key }: Binding): boolean =>
    [...metadata.view.bindingsTo(vhost, 'queue', destination)].some(
      (own) => own.source === source && own.routingKey === key,
    );
  const missing = {
    queues: queues.filter(({ name }) => metadata.view.get('queues', rowKey(vhost, name)) === null),
    bindings: bindings.filter((binding) => !isBound(binding)),
  };
  await node.operations.definitions.import(definitionsText(missing), { skipsUnsupported: false });
}

/** Returns the queues of the persistent sessions of a vhost, and their bindings. */
export function sessionsIn(definitions: Definitions, vhost: string): Sessions {
  const queues = (definitions.queues ?? []).filter(
    (queue: Queue) =>
      queue.vhost === vhost && queue.durable && !queue.auto_delete && sessionOfQueue(queue.name) !== null,
  );
  const names = new Set(queues.map(({ name }) => name));
  const bindings = (definitions.bindings ?? []).filter(
    (binding) => binding.vhost === vhost && binding.destination_type === 'queue' && names.has(binding.destination),
  );
  return { queues, bindings };
}

/** Returns the expiry interval in seconds by client id, or null for a session that never expires. */
export function expiriesOf({ queues }: Sessions): ReadonlyMap<string, number | null> {
  const expiries = new Map<string, number | null>();
  for (const { name, arguments: table } of queues) {
    const { clientId } = sessionOfQueue(name)!;
    const ms = table?.['x-expires'];
    const other = expiries.get(clientId);
    expiries.set(
      clientId,
      typeof ms !== 'number' || other === null ? null : Math.max(Math.ceil(ms / 1000), other ?? 0),
    );
  }
  return expiries;
}

/** @param type that of a queue which was not a quorum queue */
export function sessionsForWarren({ queues, bindings }: Sessions, type: string): Sessions {
  return {
    queues: queues.map((queue) => durableQueue(queue, durableQueueArguments(isQuorum(queue) ? 'quorum' : type, false))),
    bindings: bindings.map((binding) => {
      const { [OPTIONS_ARGUMENT]: options, 'x-binding-key': _key, ...others } = binding.arguments ?? {};
      const { id, 'no-local': isNoLocal, 'retain-as-published': isRetained } = Object(options) as Fields;
      const table = {
        ...others,
        ...(isNoLocal === true && { [NO_LOCAL_ARGUMENT]: true }),
        ...(isRetained === true && { [RETAIN_AS_PUBLISHED_ARGUMENT]: true }),
        ...(typeof id === 'number' && { [IDENTIFIER_ARGUMENT]: id }),
      };
      return { ...binding, arguments: table };
    }),
  };
}

/**
 * Returns what the old broker needs for the way back. Its queues in `outdated` have a subscription that has ended: delete
 * them first, if they are empty.
 *
 * A new binding has no options of MQTT 5. With them, 3.13 cannot resume the session, and 4.2 ignores an UNSUBSCRIBE.
 */
export function sessionsForSource(
  view: Tables,
  vhost: string,
  definitions: { readonly warren: Definitions; readonly old: Definitions },
): Sessions & { readonly outdated: readonly string[] } {
  const [warren, old] = [sessionsIn(definitions.warren, vhost), sessionsIn(definitions.old, vhost)];
  const keyOf = ({ source, destination, routing_key: key }: Binding) => JSON.stringify([source, destination, key]);
  const wanted = new Map(warren.bindings.map((binding) => [keyOf(binding), binding]));
  const names = new Set(warren.queues.map(({ name }) => name));
  const kept = new Set(old.queues.map(({ name }) => name).filter((name) => names.has(name)));
  for (const binding of old.bindings) if (!wanted.has(keyOf(binding))) kept.delete(binding.destination);
  for (const binding of old.bindings) if (kept.has(binding.destination)) wanted.delete(keyOf(binding));
  return {
    outdated: old.queues.map(({ name }) => name).filter((name) => !kept.has(name)),
    queues: warren.queues
      .filter(({ name }) => !kept.has(name))
      .map((queue) => {
        const seconds = view.get('mqttSessions', rowKey(vhost, sessionOfQueue(queue.name)!.clientId))?.expirySeconds;
        const type = isQuorum(queue) ? 'quorum' : 'classic';
        return durableQueue(queue, { 'x-queue-type': type, ...(seconds && { 'x-expires': seconds * 1000 }) });
      }),
    bindings: [...wanted.values()].map((binding) => {
      const others = Object.entries(binding.arguments ?? {}).filter(([name]) => !name.startsWith('x-mqtt-'));
      return { ...binding, arguments: Object.fromEntries(others) };
    }),
  };
}

function isQuorum(queue: Queue): boolean {
  return (queue.arguments?.['x-queue-type'] ?? queue.type) === 'quorum';
}

function durableQueue({ vhost, name }: Queue, table: Fields): Queue {
  return { vhost, name, durable: true, auto_delete: false, arguments: table };
}
