/**
 * The sink for the requests of one link. Pending requests are dropped when the link ends, because the other node
 * repeats them on the next link. If they were kept, an old purge could run after its repetition was answered, and
 * remove newer messages.
 */
import type { Queue, QueueReply, QueueReplySink } from '../queue/queue.ts';
import type { ServedClients } from './served-holder.ts';

export class LinkAsker implements QueueReplySink {
  isAway = false;
  private readonly peer: ServedClients;

  constructor(peer: ServedClients) {
    this.peer = peer;
  }

  onQueueReply(queue: Queue, request: number, reply: QueueReply): void {
    if (!this.isAway) this.peer.reply(queue.id, request, reply);
  }
}
