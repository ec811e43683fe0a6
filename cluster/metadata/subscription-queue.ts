/** Recognises the queues of MQTT subscriptions by their names, which are those of RabbitMQ, and their bindings. */
import { findField } from '../../proto/amqp091/field-table.ts';
import type { BindingDefinition } from './definitions.ts';

/** The argument of a binding that contains the topic filter. */
export const FILTER_ARGUMENT = 'x-mqtt-filter';
/** Each member of a shared subscription has its own binding to the queue. This argument contains its client id. */
export const MEMBER_ARGUMENT = 'x-mqtt-client-id';

export function isSubscriptionQueue(queue: { readonly name: string }): boolean {
  return queue.name.startsWith('mqtt-subscription-');
}

/** Returns the client id in the binding of a shared subscription, or null for any other binding. */
export function memberOf(binding: BindingDefinition): string | null {
  const member = findField(binding.arguments, MEMBER_ARGUMENT);
  return member?.t === 'S' ? member.v : null;
}

/** Returns the id of the client whose SUBSCRIBE has created the binding, or null for any other binding. */
export function subscriberOf(binding: BindingDefinition): string | null {
  const name = binding.destination;
  if (binding.destinationKind !== 'queue' || !isSubscriptionQueue({ name })) return null;
  if (findField(binding.arguments, FILTER_ARGUMENT) === null) return null;
  return /^mqtt-subscription-(.*)qos[01]$/s.exec(name)?.[1] ?? memberOf(binding);
}
