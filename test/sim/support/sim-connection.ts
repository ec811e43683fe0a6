/**
 * The connection of a client to one node of a simulated cluster, as its front-end sees it. It lives as long
 * as the process, follows queues that move, and does nothing while the process is paused.
 */

import type { Queue, QueueReply, QueueReplySink } from '../../../node/broker/queue/queue.ts';
import { Refusal } from '../../../node/broker/refusal.ts';
import type { Session } from '../../../node/broker/session.ts';
import { FakeRights } from '../../broker/support/world.ts';
import type { BrokerPart } from './broker-part.ts';

/** The same value as in AMQP channels. */
const MOVED_RETRY_MS = 50;
const MOVED_RETRIES_MAX = 100;

export class SimConnection {
  readonly part: BrokerPart;
  readonly session: Session;
  readonly name: string;
  isOpen = true;
  /** Called when the process has ended. */
  onLost: () => void = () => {};

  constructor(part: BrokerPart) {
    const broker = part.broker!;
    const connectionId = broker.nextConnectionId();
    this.part = part;
    this.name = `${part.process.machine.name}.${connectionId.split('.').slice(1).join('.')}`;
    const rights = new FakeRights();
    const connectionName = this.name;
    this.session = broker.openSession({ user: 'guest', tags: [], rights, vhost: '/', connectionId, connectionName });
  }

  get nextHolderId(): number {
    return this.part.broker!.nextHolderId();
  }

  later(delayMs: number, run: () => void): void {
    this.part.process.machine.post(delayMs, () => {
      if (this.isOpen) run();
    });
  }

  lose(): void {
    if (!this.isOpen) return;
    this.isOpen = false;
    this.onLost();
  }

  /** Returns null if the queue does not exist now. */
  find(name: string): Queue | null {
    try {
      return this.session.queueForReading(name);
    } catch (error) {
      // It was deleted, or is not declared yet.
      if (error instanceof Refusal) return null;
      throw error;
    }
  }

  /**
   * Sends a request to the leader of the queue, and repeats it if the leader changes. No answer arrives after the
   * connection has ended.
   */
  ask(
    queue: Queue,
    how: (queue: Queue, sink: QueueReplySink, token: number) => void,
    done: (reply: QueueReply, queue: Queue) => void,
  ): void {
    let moved = 0;
    const sink: QueueReplySink = {
      onQueueReply: (asked, token, reply) => {
        if (!this.isOpen || token !== moved) return;
        if (reply.type !== 'moved' || ++moved > MOVED_RETRIES_MAX) {
          done(reply, asked);
          return;
        }
        this.later(moved === 1 ? 0 : MOVED_RETRY_MS, () => {
          const again = this.session.findAgain(queue);
          if (again === null) done({ type: 'gone' }, queue);
          else how((queue = again), sink, moved);
        });
      },
    };
    how(queue, sink, moved);
  }
}
