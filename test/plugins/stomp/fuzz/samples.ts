/**
 * Random STOMP frames with correct syntax. They use only a few names, so frames often refer to the results of earlier
 * ones.
 */

import type { Random } from '../../../fuzz/core/random.ts';
import { frameBytes } from '../../../support/stomp/client.ts';

/** In an ACK or NACK, the session target replaces this text by the id of a message that it has received. */
export const SOME_MESSAGE_ID = 'some-message';

const FLAGS = ['true', 'false'];
const IDS = ['a', 'b', 'c'];
const DESTINATIONS = [
  ...['/queue/a', '/queue/a', '/queue/b%2Fc', 'a', '/topic/a.b', '/topic/a.b', '/topic/#', '/exchange/amq.fanout'],
  ...['/exchange/amq.direct/a', '/amq/queue/a', '/reply-queue/a', '/temp-queue/a', '/exchange/none', '/queue/'],
];
/** Headers that any frame may get, and their values. */
const OPTIONAL: readonly (readonly [string, readonly string[]])[] = Object.entries({
  persistent: FLAGS,
  durable: FLAGS,
  'auto-delete': FLAGS,
  exclusive: FLAGS,
  requeue: FLAGS,
  transaction: IDS,
  'reply-to': ['/temp-queue/a', '/temp-queue/b', '/queue/a', 'amq.rabbitmq.reply-to'],
  'prefetch-count': ['0', '1', '65536'],
  priority: ['0', '255', '256'],
  expiration: ['0', '1', 'soon'],
  timestamp: ['0', '9999999999999999999'],
  'user-id': ['guest', 'other'],
  'x-queue-name': ['', 'a', 'named', 'amq.a', 'a\\nb'],
  'x-queue-type': ['classic', 'quorum', 'stream'],
  'x-max-length': ['0', '1', '9007199254740991'],
  'x-max-priority': ['2', '1000'],
  'x-message-ttl': ['0', '1'],
  'x-expires': ['0', '1'],
  'x-overflow': ['reject-publish', 'other'],
  'x-dead-letter-exchange': ['', 'amq.fanout'],
  'x-death': ['text'],
  CC: ['a'],
  'na\\cme': ['ü\\n\\\\', ' ', 'x'.repeat(300)],
});
const COMMANDS = [
  ...['SEND', 'SEND', 'SEND', 'SEND', 'SEND', 'SUBSCRIBE', 'SUBSCRIBE', 'SUBSCRIBE', 'UNSUBSCRIBE'],
  ...['ACK', 'ACK', 'NACK', 'BEGIN', 'BEGIN', 'COMMIT', 'ABORT'],
];

/** Returns a CONNECT to the vhost `fuzz`, and `count` further frames. */
export function randomFrames(random: Random, count: number): Buffer[] {
  const version = random.pick(['1.0', '1.1', '1.2', '1.0,1.1,1.2']);
  const terms = { 'accept-version': version, host: 'fuzz', 'heart-beat': random.pick(['0,0', '60000,1']) };
  const destinations = [random.pick(DESTINATIONS), random.pick(DESTINATIONS)];
  const frames = Array.from({ length: count }, () => randomFrame(random, random.pick(destinations)));
  return [frameBytes(random.pick(['CONNECT', 'STOMP']), terms), ...frames];
}

function randomFrame(random: Random, destination: string): Buffer {
  const command = random.pick(random.oneIn(40) ? ['CONNECT', 'DISCONNECT', 'MESSAGE'] : COMMANDS);
  const headers: Record<string, string | number> = {};
  let body: string | Buffer = '';
  if (command === 'SEND') {
    headers['destination'] = destination;
    body = random.oneIn(2) ? 'body' : random.bytes(random.below(40));
    if (typeof body !== 'string') headers['content-length'] = body.length;
    if (random.oneIn(4)) headers['transaction'] = random.pick(IDS);
  } else if (command.endsWith('SUBSCRIBE')) {
    Object.assign(headers, { destination, ack: random.pick(['auto', 'client', 'client-individual']) });
    if (!random.oneIn(8)) headers['id'] = random.pick(IDS);
  } else if (command.endsWith('ACK')) {
    headers[random.pick(['id', 'message-id'])] = SOME_MESSAGE_ID;
    if (random.oneIn(4)) headers['transaction'] = random.pick(IDS);
  } else {
    headers['transaction'] = random.pick(IDS);
  }
  while (random.oneIn(3)) {
    const [name, values] = random.pick(OPTIONAL);
    headers[name] = random.pick(values);
  }
  if (random.oneIn(3)) headers['receipt'] = `r${random.below(100)}`;
  return frameBytes(command, headers, body);
}
