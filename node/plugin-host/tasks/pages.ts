/** Reads a page of a queue of an exchange on the queue's leader, which may be another node than the task's. */
import { withPlainBody } from '../../../proto/amqp10/plain-body.ts';
import { Address } from '../../../proto/entry/address.ts';
import { labelOf, unwrap, wrap } from '../../../proto/entry/envelope.ts';
import { joinedMessage, NO_PARTS } from '../../../proto/entry/message.ts';
import type { Broker } from '../../broker/broker.ts';
import type { Slice } from '../../broker/queue/inspection/browser.ts';
import type { Queue } from '../../broker/queue/queue.ts';
import { ledQueueOf } from '../../broker/stored/internal-queues.ts';
import { replyTo } from '../../network/consuming/ask-queue.ts';
import type { StoredPage } from '../../plugin-api/index.ts';
import type { TaskContext } from './context.ts';
import { idOf, StoredMessage } from './stored-message.ts';

const PAGE_COUNT_MAX = 1000;
const BODY_BYTES_MAX = 1024;

export type PageQuestion = { readonly queueId: number; readonly from: number; readonly removedIds: readonly string[] };
type Page = Awaited<ReturnType<typeof ledPage>>;

/** Returns null if the leader is changing, or does not answer. */
export async function readPage(
  { broker, nodeId, questions }: TaskContext,
  { id, definition }: Queue,
  from: number,
  removedIds: readonly string[],
): Promise<StoredPage | null> {
  const question = { about: 'task-page', queueId: id, from, removedIds };
  const isLocal = questions === null || definition.leader === nodeId;
  // The other node answers with `ledPage`.
  const page = (await (isLocal ? ledPage(broker, question) : questions.ask(definition.leader, question))) as Page;
  if (page === null) return null;
  const messages = page.rows.map(({ exchange, routingKey, keys, base64, at, position, bodyBytes }) => {
    const address = new Address(exchange, routingKey);
    const bytes = Buffer.from(base64, 'base64');
    const envelope = joinedMessage(address, true, -1, -1, bytes, at, at, NO_PARTS, keys);
    return new StoredMessage(envelope, position, bodyBytes, null);
  });
  return { messages, next: page.next };
}

export async function ledPage({ topology }: Broker, { queueId, from, removedIds }: PageQuestion) {
  const queue = ledQueueOf(topology.queuesById.get(queueId)?.queue ?? null);
  if (queue === null) return null;
  const removed = new Set(removedIds);
  const slice = await new Promise<Slice | null>((done) =>
    queue.browse({
      from: { lane: 0, position: from },
      until: queue.inspector.nextPosition,
      countMax: PAGE_COUNT_MAX,
      shouldRemove: (_item, message) => removed.size > 0 && removed.has(idOf(labelOf(message))),
      done,
    }),
  );
  if (slice === null) return null;
  const rows = slice.messages.map(({ item, message: stored }) => {
    // A row has no sections, and its body may be too short for decoding.
    const message = stored.hasEncodedBody ? wrap(withPlainBody(unwrap(stored)), labelOf(stored), 0) : stored;
    const { address, extraRoutingKeys: keys, bodyBytes } = message;
    const { exchange, routingKey } = address;
    const at = message.propertiesEnd - message.propertiesStart;
    const parts = [message.properties(), ...message.bodyParts()];
    const base64 = Buffer.concat(parts, at + Math.min(bodyBytes, BODY_BYTES_MAX)).toString('base64');
    return { exchange, routingKey, keys, base64, at, position: item.position, bodyBytes };
  });
  if (removed.size > 0 && (await replyTo((sink) => queue.barrier(sink, 0))).type !== 'stored') return null;
  return { rows, next: slice.next?.position ?? null };
}
