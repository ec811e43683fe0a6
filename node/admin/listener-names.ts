/** The names by which health checks ask for the protocol of a listener. */

/** Pairs of a protocol, as lists of listeners name it, and another name for it. */
const ALIASES: readonly (readonly [protocol: RegExp, alias: string])[] = [
  [/^amqp$/, 'amqp091'],
  [/^amqp$/, 'amqp0-9-1'],
  [/^(\w+)\/ssl$/, '$1s'],
  [/^(\w+)\/ssl$/, '$1/tls'],
  [/^http\/(prometheus|web-\w+)$/, '$1'],
  [/^https\/(web-\w+)$/, '$1/ssl'],
  [/^https\/(web-\w+)$/, '$1/tls'],
  [/^(https?)\/publish$/, '$1-publish'],
];

/** Returns the protocol among those of the listeners that `name` stands for, or null. */
export function listenerProtocolOf(name: string, protocols: readonly string[]): string | null {
  const plain = name.toLowerCase().replaceAll('_', '-');
  const hasName = (protocol: string): boolean =>
    protocol.replaceAll('_', '-') === plain ||
    ALIASES.some(([form, alias]) => form.test(protocol) && protocol.replace(form, alias) === plain);
  return protocols.find(hasName) ?? null;
}
