/** The readers of a stream as its leader knows them, for operators and for the groups. */
import type { ClusterFacts } from '../queue/context.ts';
import type { ConsumerSink, ConsumerStatus, HolderId, SubscribeRequest } from '../queue/queue.ts';
import { Groups } from './groups.ts';

export interface Reader {
  readonly request: SubscribeRequest;
  readonly sink: ConsumerSink;
  /** Null until the first report. */
  offset: number | null;
  unsettled: number;
}

export class Readers {
  readonly all = new Map<HolderId, Reader>();
  readonly groups: Groups;

  constructor(cluster: ClusterFacts) {
    this.groups = new Groups(cluster);
  }

  add(request: SubscribeRequest, sink: ConsumerSink): void {
    this.all.set(request.holder, { request, sink, offset: null, unsettled: 0 });
  }

  remove(holder: HolderId, nowMs: number): void {
    this.all.delete(holder);
    this.groups.remove(holder, nowMs);
  }

  /** True if no reader may still turn out to be an active member. Each one soon names its group or its offset. */
  get haveAllReported(): boolean {
    return [...this.all].every(([holder, { offset }]) => offset !== null || this.groups.statusOf(holder) !== null);
  }

  statuses(nextOffset: number): ConsumerStatus[] {
    return [...this.all.values()].map(({ request, offset, unsettled }) => {
      const member = this.groups.statusOf(request.holder);
      return {
        holder: request.holder,
        consumerTag: request.consumerTag,
        isAutoAck: request.isAutoAck,
        isExclusive: false,
        isActive: member?.isActive ?? true,
        priority: 0,
        prefetch: request.prefetch,
        credit: null,
        noCreditMs: null,
        unsettled,
        oldestUnsettledMs: null,
        ackTimeoutMs: 0,
        isOpen: true,
        description: request.description,
        stream: {
          offset: offset ?? nextOffset,
          lag: member?.isActive === false ? 0 : Math.max(0, nextOffset - (offset ?? nextOffset)),
          group: member?.group ?? null,
        },
      };
    });
  }
}
