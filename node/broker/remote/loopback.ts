/**
 * Connects this node's clients to the replicated queues that it leads itself. The requests are the same as on a link,
 * but they are direct calls. The leader can therefore change without the clients noticing.
 *
 * Publishes are answered at the end of the turn, because a publisher expects no answer inside its call. Only
 * `publishHere` returns one.
 */
import { type Flushable, type TurnQueue, TurnStage } from '../../../proto/base/turn-queue.ts';
import type { Message } from '../../../proto/entry/message.ts';
import type { QueuedMessage } from '../../../proto/entry/queued-message.ts';
import type {
  CreditQuestion,
  HeldMessage,
  Modification,
  QueueAnswerHandler,
  QueueQuestion,
  QueueRequestHandler,
  SubscribeFields,
} from '../../../proto/peer/queue-frames.ts';
import { PublishOutcome } from '../queue/queue.ts';
import type { QueueAnswers, QueueLane, QueueRequests, QueueSession } from './queue-session.ts';

export class Loopback implements QueueSession, QueueLane {
  readonly requests: QueueRequests;
  readonly answers: LoopbackAnswers;
  readonly isOpen = true;
  private readonly queues: QueueRequestHandler;

  /** @param queues receives the requests. @param clients receives the answers */
  constructor(turn: TurnQueue, queues: QueueRequestHandler, clients: QueueAnswerHandler) {
    this.queues = queues;
    this.requests = new LoopbackRequests(queues);
    this.answers = new LoopbackAnswers(turn, clients);
  }

  laneOf(): QueueLane {
    return this;
  }

  publishHere(queueId: number, sequence: number, message: Message): boolean {
    const { answers } = this;
    const isNested = answers.calledSequence !== 0; // as for a dead letter
    if (!isNested) {
      answers.calledQueueId = queueId;
      answers.calledSequence = sequence;
      answers.isCallAccepted = false;
    }
    this.queues.onPublish(queueId, sequence, false, message);
    if (isNested) return false;
    answers.calledSequence = 0;
    return answers.isCallAccepted;
  }
}

class LoopbackRequests implements QueueRequests {
  private readonly queues: QueueRequestHandler;

  constructor(queues: QueueRequestHandler) {
    this.queues = queues;
  }

  publish(queueId: number, sequence: number, isRepeated: boolean, item: QueuedMessage, message: Message): void {
    message.isRepeated = item.isRedelivered;
    this.queues.onPublish(queueId, sequence, isRepeated, message);
  }

  subscribe(fields: SubscribeFields): void {
    this.queues.onSubscribe(fields);
  }

  attach(queueId: number, holder: number, held: readonly HeldMessage[]): void {
    this.queues.onAttach(queueId, holder, held);
  }

  cancel(request: number, queueId: number, holder: number): void {
    this.queues.onCancel(request, queueId, holder);
  }

  flow(queueId: number, holder: number, isOpen: boolean): void {
    this.queues.onFlow(queueId, holder, isOpen);
  }

  credit(holder: number, limit: number, question: CreditQuestion | null): void {
    this.queues.onCredit(holder, limit, question);
  }

  mark(holder: number, mark: number): void {
    this.queues.onMark(holder, mark);
  }

  get(request: number, queueId: number, holder: number, isAutoAck: boolean): void {
    this.queues.onGet(request, queueId, holder, isAutoAck);
  }

  settle(
    queueId: number,
    number: number,
    holder: number,
    epoch: number,
    position: number,
    outcome: number,
    count: number,
    change?: Modification,
  ): void {
    this.queues.onSettle(queueId, number, holder, epoch, position, outcome, count, change);
  }

  release(queueId: number, holder: number): void {
    this.queues.onRelease(queueId, holder);
  }

  question(request: number, queueId: number, question: QueueQuestion, flags: number): void {
    this.queues.onQuestion(request, queueId, question, flags);
  }

  ask(request: number, queueId: number, holder: number, question: string): void {
    this.queues.onAsk(request, queueId, holder, question);
  }

  lead(request: number, queueId: number, epoch: number): void {
    this.queues.onLead(request, queueId, epoch);
  }
}

/** The pending answer to a run of consecutive publishes. */
interface PublishedRun {
  readonly queueId: number;
  readonly outcome: number;
  readonly first: number;
  count: number;
}

class LoopbackAnswers implements QueueAnswers, Flushable {
  readonly turnStage = TurnStage.stores; // the answers run before the confirms of the same turn
  isDirty = false;
  /** The running call of `publishHere`. Its sequence is 0 if there is none. */
  calledQueueId = 0;
  calledSequence = 0;
  isCallAccepted = false;
  private readonly turn: TurnQueue;
  private readonly clients: QueueAnswerHandler;
  private publishedRuns: PublishedRun[] = [];

  constructor(turn: TurnQueue, clients: QueueAnswerHandler) {
    this.turn = turn;
    this.clients = clients;
  }

  published(queueId: number, outcome: number, sequence: number): void {
    if (sequence === this.calledSequence && queueId === this.calledQueueId && outcome === PublishOutcome.accepted) {
      this.isCallAccepted = true;
      return;
    }
    const last = this.publishedRuns.at(-1);
    if (last !== undefined && last.queueId === queueId && last.outcome === outcome) {
      if (last.first + last.count === sequence) {
        last.count++;
        return;
      }
    }
    this.publishedRuns.push({ queueId, outcome, first: sequence, count: 1 });
    this.turn.markDirty(this);
  }

  flush(): void {
    const runs = this.publishedRuns;
    this.publishedRuns = [];
    for (const { queueId, outcome, first, count } of runs) this.clients.onPublished(queueId, outcome, first, count);
  }

  delivery(holder: number, item: QueuedMessage, message: Message): void {
    this.clients.onDelivery(holder, item, message);
  }

  reply(request: number, body: string, got: { readonly item: QueuedMessage; readonly message: Message } | null): void {
    this.clients.onReply(request, body, got === null ? null : got.item);
  }

  flow(queueId: number, isOpen: boolean): void {
    this.clients.onFlow(queueId, isOpen);
  }

  cancelled(holder: number, reason: string): void {
    this.clients.onCancelled(holder, reason);
  }

  credit(holder: number, token: number, available: number): void {
    this.clients.onCreditAnswer(holder, token, available);
  }

  mark(holder: number, mark: number): void {
    this.clients.onMark(holder, mark);
  }

  ackTimeout(holder: number, timeoutMs: number): void {
    this.clients.onAckTimeout(holder, timeoutMs);
  }

  settled(queueId: number, through: number): void {
    this.clients.onSettled(queueId, through);
  }
}
