/**
 * Tells a node which of its settles in a replicated queue are committed. It finds this out with `Queue.barrier`, one
 * call at a time (rule 33).
 */
import type { Queue, QueueReply, QueueReplySink } from '../queue/queue.ts';
import type { QueueSession } from './queue-session.ts';

export class SettleAnswers implements QueueReplySink {
  readonly isPatient = true;
  private readonly queue: Queue;
  private readonly session: () => QueueSession | null;
  /** The number of the last settle. */
  private through = 0;
  /** The number of the last settle before the running barrier; 0 if none is running. */
  private asked = 0;

  constructor(queue: Queue, session: () => QueueSession | null) {
    this.queue = queue;
    this.session = session;
  }

  /** Records that all settles up to this number have been passed to the queue. */
  add(through: number): void {
    this.through = Math.max(this.through, through);
    if (this.asked === 0) this.ask();
  }

  private ask(): void {
    this.asked = this.through;
    this.queue.barrier(this, this.asked);
  }

  onQueueReply(_queue: Queue, through: number, reply: QueueReply): void {
    this.asked = 0;
    if (reply.type !== 'stored') return; // the queue is deleted
    this.session()?.laneOf(this.queue.id).answers.settled(this.queue.id, through);
    if (this.through > through) this.ask();
  }
}
