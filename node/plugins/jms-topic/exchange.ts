/**
 * The exchange type `x-jms-topic`: sends a message to each binding whose selector is true for its headers. The routing
 * key is ignored, because the JMS client binds this exchange to a topic exchange that has matched it.
 *
 * Of the bindings with the same destination and key, only the newest counts. The client changes the selector of a durable
 * subscription by binding its queue again, and does not remove the old binding.
 *
 * Source: the behaviour of RabbitMQ's plugin rabbitmq_jms_topic_exchange.
 */
import type { Binding, ExchangeType } from '../../plugin-api/exchange.ts';
import { compileSelector, InvalidSelector, type Selector, SelectorFields } from './selector.ts';

const ARGUMENT = 'rjms_erlang_selector';

export const jmsTopicType: ExchangeType = {
  name: 'x-jms-topic',
  checkBinding(binding) {
    const selector = selectorOf(binding);
    return typeof selector === 'string' ? `invalid argument '${ARGUMENT}': ${selector}` : null;
  },
  createTable() {
    // The bindings of each subscription, the oldest first. No list is empty.
    const subscriptions = new Map<string, { readonly binding: Binding; readonly selector: Selector }[]>();
    return {
      add(binding) {
        const selector = selectorOf(binding);
        if (typeof selector === 'string') return;
        const key = subscriptionOf(binding);
        if (!subscriptions.has(key)) subscriptions.set(key, []);
        subscriptions.get(key)!.push({ binding, selector });
      },
      remove(binding) {
        const key = subscriptionOf(binding);
        const others = subscriptions.get(key)?.filter((entry) => entry.binding !== binding) ?? [];
        if (others.length === 0) subscriptions.delete(key);
        else subscriptions.set(key, others);
      },
      match(_routingKey, route) {
        const fields = new SelectorFields(route.headers);
        for (const entries of subscriptions.values()) {
          const { binding, selector } = entries.at(-1)!;
          if (fields.matches(selector)) route.take(binding);
        }
      },
    };
  },
};

function subscriptionOf({ destinationType, destination, routingKey }: Binding): string {
  return JSON.stringify([destinationType, destination, routingKey]);
}

/** Returns the selector, or the reason why the binding has none. */
function selectorOf(binding: Binding): Selector | string {
  const term = binding.arguments[ARGUMENT];
  if (typeof term !== 'string') return 'expected a text with the selector as an Erlang term';
  try {
    return compileSelector(term);
  } catch (error) {
    // A refusal.
    if (error instanceof InvalidSelector) return error.message;
    throw error;
  }
}
