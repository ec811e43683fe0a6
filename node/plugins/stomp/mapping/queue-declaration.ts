/**
 * Derives the queue that a SEND or SUBSCRIBE declares from its destination and headers.
 *
 *                                   name                    durable  auto-delete  exclusive
 *   /queue/NAME                     NAME                    yes      no           no
 *   /queue/NAME with durable:false  NAME                    no       yes          yes
 *   /topic/KEY                      stomp-subscription-...  no       yes          no
 *   /exchange/NAME/KEY              stomp-subscription-...  no       yes          yes
 *
 * Headers of the same names override the flags. Source: the behaviour of RabbitMQ's STOMP plugin.
 */
import { createHash, randomBytes } from 'node:crypto';
import type { FieldTable, FieldValue } from '../../../../proto/amqp091/field-table.ts';
import { StompError } from '../../../../proto/stomp/errors.ts';
import type { DeclareQueue } from '../../../broker/front-end/session.ts';
import type { Destination } from './destination.ts';
import { booleanHeader, type Headers, integerHeader, shortHeader } from './header-values.ts';

const TEXT_ARGUMENTS = ['x-dead-letter-exchange', 'x-dead-letter-routing-key', 'x-overflow', 'x-queue-type'];
const NUMBER_ARGUMENTS = ['x-expires', 'x-message-ttl', 'x-max-length', 'x-max-length-bytes', 'x-max-priority'];
/** They count only together with x-queue-type:stream. */
const STREAM_NUMBER_ARGUMENTS = [
  'x-stream-max-segment-size-bytes',
  'x-stream-filter-size-bytes',
  'x-initial-cluster-size',
];
const QUEUE_HEADERS = ['durable', 'auto-delete', 'exclusive', ...TEXT_ARGUMENTS, ...NUMBER_ARGUMENTS];

export function hasQueueHeaders(headers: Headers): boolean {
  return QUEUE_HEADERS.some((name) => headers.has(name));
}

/**
 * Returns the queue that a SEND declares. `persistent` applies only to the message.
 * @throws StompError
 */
export function queueOfSend(destination: Destination, headers: Headers): DeclareQueue {
  return declaration(destination.key, destination, headers, booleanHeader(headers, 'durable'));
}

/** @throws StompError */
export function queueOfSubscribe(destination: Destination, headers: Headers): DeclareQueue {
  const isDurable = durabilityOf(headers);
  const name = destination.kind === 'queue' ? destination.key : subscriptionQueueName(destination, headers, isDurable);
  return declaration(name, destination, headers, isDurable);
}

/**
 * Returns the value of `durable` or its alias in a SUBSCRIBE or UNSUBSCRIBE.
 * @throws StompError
 */
export function durabilityOf(headers: Headers): boolean | null {
  return booleanHeader(headers, 'durable') ?? booleanHeader(headers, 'persistent');
}

function declaration(name: string, { kind }: Destination, headers: Headers, durable: boolean | null): DeclareQueue {
  const isDurable = durable ?? kind === 'queue';
  const isShared = kind === 'queue' && isDurable;
  return {
    name,
    isPassive: false,
    isDurable,
    isAutoDelete: booleanHeader(headers, 'auto-delete') ?? !isShared,
    isExclusive: booleanHeader(headers, 'exclusive') ?? !(isShared || kind === 'topic'),
    arguments: argumentsOf(headers),
  };
}

function argumentsOf(headers: Headers): FieldTable {
  const table: [string, FieldValue][] = [];
  const isStream = headers.get('x-queue-type') === 'stream';
  for (const [name, value] of headers) {
    const isNumber = NUMBER_ARGUMENTS.includes(name) || (isStream && STREAM_NUMBER_ARGUMENTS.includes(name));
    if (TEXT_ARGUMENTS.includes(name) || (isStream && name === 'x-max-age')) table.push([name, { t: 'S', v: value }]);
    else if (isNumber) table.push([name, { t: 'l', v: integerHeader(headers, name)! }]);
  }
  return table;
}

function subscriptionQueueName({ key }: Destination, headers: Headers, isDurable: boolean | null): string {
  const id = headers.get('id');
  if (isDurable === true && id === undefined) {
    throw new StompError('Missing Header', "Header 'id' is required for durable subscriptions");
  }
  const suffix = isDurable === true && id !== undefined ? durableSuffix(key, id) : randomBytes(16);
  return shortHeader(headers, 'x-queue-name') || `stomp-subscription-${suffix.toString('base64url')}`;
}

/**
 * Returns RabbitMQ's hash of a durable subscription, so that clients find their queues in imported definitions. It is the
 * MD5 of a pair of strings in Erlang's external term format.
 */
function durableSuffix(key: string, id: string): Buffer {
  const hash = createHash('md5').update(Buffer.of(131, 104, 2));
  for (const bytes of [Buffer.from(key), Buffer.from(id)]) {
    hash.update(bytes.length === 0 ? Buffer.of(106) : Buffer.of(107, bytes.length >> 8, bytes.length & 0xff));
    hash.update(bytes);
  }
  return hash.digest();
}
