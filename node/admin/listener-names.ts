/** The names by which health checks ask for the protocol of a listener. */

const ALIASES: ReadonlyMap<string, string> = new Map([
  ['amqp091', 'amqp'],
  ['amqp0-9-1', 'amqp'],
  ['amqps', 'amqp/ssl'],
  ['mqtts', 'mqtt/ssl'],
  ['mqtt/tls', 'mqtt/ssl'],
  ['web-mqtt', 'http/web-mqtt'],
  ['web-mqtt/ssl', 'https/web-mqtt'],
  ['web-mqtt/tls', 'https/web-mqtt'],
  ['stomps', 'stomp/ssl'],
  ['stomp/tls', 'stomp/ssl'],
  ['web-stomp', 'http/web-stomp'],
  ['web-stomp/ssl', 'https/web-stomp'],
  ['web-stomp/tls', 'https/web-stomp'],
  ['http-publish', 'http/publish'],
  ['https-publish', 'https/publish'],
  ['prometheus', 'http/prometheus'],
]);

/** Returns the name that lists of listeners use for a protocol. */
export function listenerProtocolOf(name: string): string {
  const plain = name.toLowerCase().replaceAll('_', '-');
  return ALIASES.get(plain) ?? plain;
}
