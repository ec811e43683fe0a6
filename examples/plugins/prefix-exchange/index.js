// The exchange type x-prefix: a message goes to the bindings with the longest key that its routing key begins with.

/** @returns {import('warren-mq/plugin').BindingTable} */
function createTable() {
  /** @type {Set<import('warren-mq/plugin').Binding>} */
  const bindings = new Set();
  return {
    isCacheable: true,
    add: (binding) => bindings.add(binding),
    remove: (binding) => bindings.delete(binding),
    match(routingKey, route) {
      const matching = [...bindings].filter((binding) => routingKey.startsWith(binding.routingKey));
      const longest = matching.reduce((length, binding) => Math.max(length, binding.routingKey.length), 0);
      for (const binding of matching) if (binding.routingKey.length === longest) route.take(binding);
    },
  };
}

/** @type {import('warren-mq/plugin').Plugin} */
export default {
  name: 'prefix-exchange',
  api: 1,
  start(host) {
    host.exchangeType({ name: 'x-prefix', createTable });
  },
};
