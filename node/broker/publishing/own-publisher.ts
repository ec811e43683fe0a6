/**
 * Routes the broker's own messages: events, log lines and traces. They get no confirms, and the broker cannot pause
 * itself. So a queue that does not keep up gets no copy.
 */
import { Address } from '../../../proto/entry/address.ts';
import { NO_KEYS, plainMessage } from '../../../proto/entry/message.ts';
import type { Exchange } from '../exchange/exchange.ts';
import type { Router } from '../topology/router.ts';
import type { Vhost } from '../topology/vhost.ts';
import type { PublishLine } from './publish-line.ts';
import type { QueueWriter } from './queue-writer.ts';

const KEY_BYTES_MAX = 255;

/** Returns a function that publishes, and tells how many queues have got the message and whether one was left out. */
export function ownPublisher(
  writer: Pick<QueueWriter, 'lineTo' | 'write'>,
  router: Router,
  hasRoom: (line: PublishLine) => boolean,
) {
  let lastToken = 0;
  return (
    vhost: Vhost,
    exchange: Exchange,
    key: string,
    properties: Buffer,
    body: Buffer,
    isPersistent = false,
    only?: ReadonlySet<string>,
  ) => {
    if (Buffer.byteLength(key) > KEY_BYTES_MAX) return { count: 0, hasDropped: true };
    const address = new Address(exchange.definition.name, key);
    const bytes = Buffer.concat([properties, body]);
    const message = plainMessage(address, isPersistent, -1, bytes, 0, properties.length, bytes.length);
    const { queues } = router.route(vhost, exchange, key, NO_KEYS, message);
    const wanted = only === undefined ? queues : queues.filter(({ queue }) => only.has(queue.definition.name));
    const routed = wanted.map((queue) => writer.lineTo(queue));
    const lines = routed.filter(hasRoom);
    if (lines.length > 0) writer.write(lines, message, ++lastToken);
    return { count: lines.length, hasDropped: lines.length < routed.length };
  };
}
