/**
 * Sends the retained messages for new subscriptions, one batch at a time, as fast as the client takes them. The queues
 * of the session are paused meanwhile, so that an older retained message never follows the newest one of its topic.
 */
import { LazyMap } from '../../../../proto/base/lazy-map.ts';
import { delay } from '../../../base/timers.ts';
import type { MqttClient } from '../connection/client.ts';
import type { SubscriptionRequest } from '../interfaces/sessions.ts';

/**
 * Maximum number of filters per turn. Those without retained messages need no waiting, so thousands of them could block
 * the event loop.
 */
const FILTERS_PER_TURN_MAX = 256;

export class RetainedReplay {
  isActive = false;
  private readonly client: MqttClient;
  /** By filter, so that repeated SUBSCRIBE packets cannot fill the memory. */
  private readonly due = new LazyMap<string, SubscriptionRequest>();
  /** The filter that is being read; null after it was unsubscribed. */
  private current: string | null = null;

  constructor(client: MqttClient) {
    this.client = client;
  }

  add(subscription: SubscriptionRequest): void {
    this.due.set(subscription.filter, subscription);
    if (!this.isActive) void this.run();
  }

  remove(filter: string): void {
    this.due.delete(filter);
    if (filter === this.current) this.current = null;
  }

  private async run(): Promise<void> {
    const { deliveries, connection } = this.client;
    this.isActive = true;
    deliveries.updateFlow();
    try {
      let count = 0;
      for (const subscription of this.due.values()) {
        await this.replay(subscription);
        if (++count % FILTERS_PER_TURN_MAX === 0) await delay(this.client.context.node.timers, 0);
      }
    } catch (error) {
      // Expected: the retained messages are unavailable. The client asks for them again when it has reconnected.
      connection.fail(error);
    }
    this.due.clear();
    this.isActive = false;
    deliveries.updateFlow();
  }

  private async replay(subscription: SubscriptionRequest): Promise<void> {
    const { context, identity, deliveries, connection } = this.client;
    this.due.delete(subscription.filter);
    this.current = subscription.filter;
    const reader = context.retained.read(identity.vhost, subscription.filter);
    while (!connection.isEnded) {
      const messages = await reader.next();
      if (messages === null || this.current === null) return;
      await deliveries.sendRetained(messages, subscription);
    }
  }
}
