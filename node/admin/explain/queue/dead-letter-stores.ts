/**
 * Recognises the queues of a vhost that only collect dead letters. It is normal that they have no consumers.
 *
 * Such a queue has no dead-letter exchange of its own, and is bound only to dead-letter exchanges. Sources with a
 * message TTL do not count: they are often delay queues, whose dead letters need a consumer.
 */
import type { LiveQueue } from '../../../broker/queue/live-queue.ts';
import type { Vhost } from '../../../broker/topology/vhost.ts';

export class DeadLetterStores {
  private readonly vhost: Vhost;
  private readonly exchanges = new Set<string>();
  /** Queues that get dead letters through the default exchange. */
  private readonly queues = new Set<string>();

  constructor(vhost: Vhost) {
    this.vhost = vhost;
    for (const { queue } of vhost.queues.values()) {
      const { deadLetterExchange, deadLetterRoutingKey, messageTtlMs } = queue.settings;
      if (deadLetterExchange === null || messageTtlMs !== null) continue;
      if (deadLetterExchange !== '') this.exchanges.add(deadLetterExchange);
      else if (deadLetterRoutingKey !== null) this.queues.add(deadLetterRoutingKey);
    }
  }

  has({ definition: { name }, settings }: LiveQueue): boolean {
    if (settings.deadLetterExchange !== null) return false;
    const bindings = [...(this.vhost.queues.get(name)?.bindingsTo.values() ?? [])];
    if (bindings.length === 0) return this.queues.has(name);
    return bindings.every(({ definition }) => this.exchanges.has(definition.source));
  }
}
