/**
 * The readers of a stream as its leader knows them: for operators, and to choose the active member of each group.
 *
 * Each member states whether it is active, and is answered when that must change. A member becomes active only when no
 * other one is. A new leader learns all this from the repeated questions.
 */
import type { ConsumerSink, ConsumerStatus, HolderId, SubscribeRequest } from '../queue/queue.ts';
import type { Questions } from './questions.ts';

export interface Reader {
  readonly request: SubscribeRequest;
  readonly sink: ConsumerSink;
  /** Null until the first report. */
  offset: number | null;
  unsettled: number;
  member: Member | null;
}

interface Member {
  readonly group: string;
  readonly partition: number;
  readonly sinceMs: number;
  isActive: boolean;
  /** Answers the member's question. Null while it changes its state. */
  tell: (() => void) | null;
}

export class Readers {
  readonly all = new Map<HolderId, Reader>();
  /** While true, no member is activated. A member that was active under the former leader may not have reported yet. */
  isGathering = false;

  add(request: SubscribeRequest, sink: ConsumerSink): void {
    this.all.set(request.holder, { request, sink, offset: null, unsettled: 0, member: null });
  }

  remove(holder: HolderId): void {
    const member = this.all.get(holder)?.member;
    this.all.delete(holder);
    if (member != null) this.review(member.group);
  }

  onTurn(reader: Reader, { group, partition, sinceMs, isActive }: Questions['turn'], tell: () => void): void {
    reader.member = { group, partition, sinceMs, isActive, tell };
    this.review(group);
  }

  endGathering(): void {
    this.isGathering = false;
    for (const group of new Set([...this.all.values()].map(({ member }) => member?.group))) {
      if (group !== undefined) this.review(group);
    }
  }

  private review(group: string): void {
    const members = [...this.all.values()].flatMap(({ member }) => (member?.group === group ? [member] : []));
    if (members.length === 0 || this.isGathering) return;
    members.sort((a, b) => a.sinceMs - b.sinceMs);
    const active = members.filter(({ isActive }) => isActive);
    const { partition } = members[0]!;
    // The partitions of a super stream are spread over the members.
    const wanted = partition < 0 ? (active[0] ?? members[0]!) : members[partition % members.length]!;
    for (const member of active.length === 0 ? [wanted] : active.filter((other) => other !== wanted)) {
      const { tell } = member;
      if (tell === null) continue;
      member.isActive = true; // a member that must stop counts as active until it states the opposite
      member.tell = null;
      tell();
    }
  }

  statuses(nextOffset: number): ConsumerStatus[] {
    return [...this.all.values()].map(({ request, offset, unsettled, member }) => ({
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
    }));
  }
}
