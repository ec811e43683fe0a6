/**
 * Sends the requests that start and end a consumer to the queue's leader. RemoteHolders keeps the state of each consumer.
 *
 * Source: replication rules paused-subscription and silent-node.
 */
import type { ConsumerSink, HolderId, QueueReplySink, SubscribeRequest } from '../queue/queue.ts';
import type { AskingQueue } from './leader-route.ts';
import type { RemoteHolders } from './remote-holders.ts';

interface ConsumedQueue extends AskingQueue {
  readonly hasMovableWork: boolean;
  readonly holders: RemoteHolders;
}

export function subscribe(
  queue: ConsumedQueue,
  request: SubscribeRequest,
  consumer: ConsumerSink,
  sink: QueueReplySink,
  token: number,
): void {
  const isDeferred = consumer.waitsForLeader === true && maySubscribeLater(queue, request);
  const again = (): void => subscribe(queue, request, consumer, sink, token);
  if (!isDeferred && queue.pathToAsk(sink, token, request.holder, again) === null) return;
  const holder = queue.holders.open(request.holder);
  holder.request = request;
  holder.sink = consumer;
  holder.isFlowOpen = true;
  if (isDeferred) {
    sink.onQueueReply(queue, token, { type: 'subscribed' });
    return;
  }
  queue.holders.sendSubscribe(request.holder, holder, (reply) => {
    if (reply.type !== 'subscribed') queue.holders.drop(request.holder);
    sink.onQueueReply(queue, token, reply);
  });
}

/**
 * Returns true if no leader can be asked, and the consumer can wait like those that subscribed earlier. It is sent with
 * them. Only a leader can grant exclusive access, and a queue that is not durable may not return.
 */
function maySubscribeLater(queue: ConsumedQueue, request: SubscribeRequest): boolean {
  const { definition, isDeleted, route } = queue;
  if (isDeleted || request.isExclusive || request.isCancelledOnFailover || !route.lacksLeader) return false;
  return definition.isDurable && !queue.hasMovableWork && request.description.isTask !== true;
}

export function cancel(queue: ConsumedQueue, holder: HolderId, sink: QueueReplySink, token: number): void {
  const path = queue.route.pathFor(0);
  const known = queue.holders.byId.get(holder);
  if (queue.isDeleted || path === null) {
    // No leader has to be asked: nothing is delivered without a link, and an ended subscription is not repeated.
    known?.endSubscription();
    sink.onQueueReply(queue, token, { type: 'cancelled' });
    return;
  }
  // Until the leader answers, the client still gets the deliveries that preceded the cancel.
  const request = queue.request((reply) => {
    known?.endSubscription();
    sink.onQueueReply(queue, token, reply.type === 'moved' ? { type: 'cancelled' } : reply);
  });
  path.requests.onCancel(request, queue.id, holder);
}

export function get(
  queue: ConsumedQueue,
  holder: HolderId,
  isAutoAck: boolean,
  sink: QueueReplySink,
  token: number,
): void {
  const path = queue.pathToAsk(sink, token, holder, () => get(queue, holder, isAutoAck, sink, token));
  if (path === null) return;
  queue.holders.open(holder);
  const request = queue.request((reply) => {
    queue.holders.onGetAnswer(holder, isAutoAck, reply);
    sink.onQueueReply(queue, token, reply);
    if (reply.type !== 'moved') queue.holders.releaseIfDone(holder);
  });
  path.requests.onGet(request, queue.id, holder, isAutoAck);
}
