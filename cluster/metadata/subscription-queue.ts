/** Recognises the queues of MQTT subscriptions by their names, which are those of RabbitMQ. */

export function isSubscriptionQueue(queue: { readonly name: string }): boolean {
  return queue.name.startsWith('mqtt-subscription-');
}
