/**
 * Waits until the publishes that any node has taken so far have arrived. A message with the retain flag travels to the
 * queues of subscribers and to the retained messages separately, so either copy can be the first.
 *
 * All callers of a node share one round of questions at a time. A node that does not answer, such as one of an older
 * release, is left out.
 */
import type { NodeParts } from '../../../admin/node-parts.ts';
import { within } from '../../../base/within.ts';
import { replyTo } from '../../../network/consuming/ask-queue.ts';
import { FLUSH_SUBJECT } from '../interfaces/retained.ts';

/** The longest wait for the nodes in one round. */
const ROUND_MS = 2000;

type FlushParts = Pick<NodeParts, 'broker' | 'metadata' | 'questions' | 'nodeId'>;

export class PublishFlush {
  private readonly parts: FlushParts;
  private readonly whenRetained: () => Promise<unknown>;
  private readonly nextQueueIds = new Set<number>();
  private next: Promise<unknown> | null = null;
  private current: Promise<unknown> = Promise.resolve();

  /** @param whenRetained resolves when the records that this node has written so far are answered */
  constructor(parts: FlushParts, whenRetained: () => Promise<unknown>) {
    this.parts = parts;
    this.whenRetained = whenRetained;
  }

  /** Waits for the publishes of all nodes to these queues, and to the retained messages. */
  ofAllNodes(queueIds: readonly number[]): Promise<unknown> {
    for (const id of queueIds) this.nextQueueIds.add(id);
    this.next ??= this.current.then(() => this.startRound());
    return this.next;
  }

  /** Like `ofAllNodes`, for the publishes of this node. */
  ofThisNode(queueIds: readonly number[]): Promise<unknown> {
    const queues = queueIds.flatMap((id) => this.parts.broker.topology.queuesById.get(id)?.queue ?? []);
    const barriers = queues.map((queue) => replyTo((sink) => queue.barrier(sink, 0)));
    return Promise.all([...barriers, this.whenRetained()]);
  }

  private startRound(): Promise<unknown> {
    const { metadata, questions } = this.parts;
    const queueIds = [...this.nextQueueIds];
    this.nextQueueIds.clear();
    this.next = null;
    const answers = [...metadata.view.rows('nodes')]
      .filter(({ nodeId, isUp }) => nodeId !== this.parts.nodeId && isUp !== false)
      .map(({ nodeId }) => questions?.ask(nodeId, { about: FLUSH_SUBJECT, queueIds }));
    this.current = within(ROUND_MS, Promise.all([...answers, this.ofThisNode(queueIds)]));
    return this.current;
  }
}
