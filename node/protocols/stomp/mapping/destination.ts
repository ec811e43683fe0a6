/**
 * Translates between the header `destination` and an exchange with a routing key. Pure.
 *
 * A slash in a name is written as %2F. Source: the behaviour of RabbitMQ's STOMP plugin.
 */
import type { Address } from '../../../../proto/entry/address.ts';
import { quoted, StompError } from '../../../../proto/stomp/errors.ts';

export const TEMP_QUEUE_PREFIX = '/temp-queue/';
const NAME_BYTES_MAX = 255;
const PREFIXES = /^\/(queue|amq\/queue|topic|exchange|temp-queue|reply-queue)(?:\/|$)/;
const EXPECTED = '/queue/NAME, /amq/queue/NAME, /topic/KEY, /exchange/NAME, /exchange/NAME/KEY or /reply-queue/NAME';

export interface Destination {
  /** `queue` is declared when it is used. `amq/queue` must exist. `topic` and `exchange` get a queue per subscription. */
  readonly kind: 'queue' | 'amq/queue' | 'topic' | 'exchange';
  /** The default exchange for both kinds of queues. */
  readonly exchange: string;
  /** The name of the queue, the routing key, or the pattern of a binding. */
  readonly key: string;
}

/** @throws StompError */
export function parseDestination(text: string | undefined, topicExchange: string): Destination {
  if (text === undefined) throw new StompError('Missing destination', 'expected the header destination');
  const [prefix = '', kind = 'queue'] = PREFIXES.exec(text) ?? [];
  if (prefix === '' && text.startsWith('/')) {
    throw new StompError('Unknown destination', `destination ${quoted(text)}, expected ${EXPECTED}`);
  }
  const rest = text.slice(prefix.length);
  const names = kind === 'reply-queue' ? [rest] : rest.split('/').map((name) => name.replaceAll('%2F', '/'));
  const [name = '', key = ''] = names;
  if (kind === 'temp-queue') throw invalid(text, 'it only as the value of reply-to');
  if (name === '' || names.length > (kind === 'exchange' ? 2 : 1)) {
    throw invalid(text, `${EXPECTED}, with %2F for a slash in a name`);
  }
  if (names.some((part) => Buffer.byteLength(part) > NAME_BYTES_MAX)) {
    throw invalid(text, `names of at most ${NAME_BYTES_MAX} bytes`);
  }
  if (kind === 'exchange') return { kind, exchange: name, key };
  if (kind === 'topic') return { kind, exchange: topicExchange, key: name };
  return { kind: kind === 'queue' ? kind : 'amq/queue', exchange: '', key: name };
}

/** Returns the header `destination` of a delivered message. */
export function destinationOf({ exchange, routingKey }: Address, topicExchange: string): string {
  const key = percentEncoded(routingKey);
  if (exchange === '') return `/queue/${key}`;
  if (exchange === topicExchange) return `/topic/${key}`;
  return `/exchange/${percentEncoded(exchange)}${key === '' ? '' : `/${key}`}`;
}

/** Returns the header `reply-to` for the AMQP property, which is usually the name of a queue. */
export function replyDestinationOf(replyTo: string): string {
  return PREFIXES.test(replyTo) ? replyTo : `/reply-queue/${replyTo}`;
}

function percentEncoded(name: string): string {
  return name.replace(/[^ -\x7f]+|[/%]/g, (part) =>
    Buffer.from(part).toString('hex').toUpperCase().replace(/../g, '%$&'),
  );
}

function invalid(text: string, expected: string): StompError {
  return new StompError('Invalid destination', `destination ${quoted(text)}, expected ${expected}`);
}
