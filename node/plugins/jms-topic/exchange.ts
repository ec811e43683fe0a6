/**
 * The exchange type `x-jms-topic`: sends a message to each binding whose selector is true for its headers. Keys are
 * ignored, because the JMS client binds this exchange to a topic exchange that has matched them.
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
    const selectors = new Map<Binding, Selector>();
    return {
      add(binding) {
        const selector = selectorOf(binding);
        if (typeof selector !== 'string') selectors.set(binding, selector);
      },
      remove: (binding) => void selectors.delete(binding),
      match(_routingKey, route) {
        const fields = new SelectorFields(route.headers);
        for (const [binding, selector] of selectors) if (fields.matches(selector)) route.take(binding);
      },
    };
  },
};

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
