/**
 * Sends the questions of a backup or a restore to the current leader of a queue, and answers those of other nodes.
 *
 * Between nodes, they are reports with `about: 'backup'`. A payload is attached to the answer, a large one in pieces.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { AdminRefusal } from '../../base/admin-refusal.ts';
import { queueNames } from '../../base/words.ts';
import type { Cursors } from '../../broker/queue/contents/backup-watches.ts';
import type { Queue } from '../../broker/queue/queue.ts';
import { ANSWER_MS, RETRY_MS } from '../messages/waiting.ts';
import type { NodeParts } from '../node-parts.ts';
import { REPORT_TIMEOUT_MS, type Report, type ReportAnswer } from '../peers/peer-questions.ts';
import { type Answers, answerAsLeader, type Question } from './leader-answers.ts';
import { readSmallQueues, type SmallAnswer, type SmallQuestion } from './small-queues.ts';
import { Watches, type WatchStep } from './watches.ts';

const PIECE_BYTES = 3 * 1024 * 1024;
/** Maximum number of payloads whose further pieces this node keeps. Another one must be asked for again. */
const KEPT_MAX = 4;

/** The first form asks for a further piece of a payload. */
type PeerQuestion =
  | { readonly token: number; readonly start: number }
  | { readonly cutId: string; readonly step: WatchStep }
  | SmallQuestion
  | { readonly queueId: number; readonly question: Question };
type Piece = { readonly token: number; readonly bytes: number; readonly attachment: Buffer };

export class Leaders {
  readonly parts: NodeParts;
  private readonly kept = new Map<number, { readonly payload: Buffer; readonly timer: NodeJS.Timeout }>();
  private readonly watches = new Watches();
  private lastToken = 0;
  private isStopped = false;

  constructor(parts: NodeParts) {
    this.parts = parts;
  }

  stop(): void {
    this.isStopped = true;
  }

  /** Resolves when this node knows every confirmed change. @throws AdminRefusal */
  async checkCluster(): Promise<void> {
    const { metadata } = this.parts;
    const untilMs = performance.now() + ANSWER_MS;
    for (let behind = metadata.catchUp(); behind !== null; behind = metadata.catchUp()) {
      await Promise.all([behind, pause(RETRY_MS)]);
      if (performance.now() > untilMs) throw unavailable('this node is overloaded or cut off: use another node');
    }
  }

  /** Returns why another broker has the messages of one of these vhosts, or null. */
  whyCopied(isWanted: (vhost: string) => boolean): string | null {
    return [...this.parts.broker.copiedVhosts].find(([vhost]) => isWanted(vhost))?.[1].reason ?? null;
  }

  /** Call it while waiting for a queue. @throws AdminRefusal if further waiting is useless */
  checkPatience(queue: Queue, sinceMs: number): void {
    if (this.isStopped) throw unavailable('the node is stopping');
    if (queue.status().state !== 'down' && performance.now() < sinceMs + ANSWER_MS) return;
    throw unavailable(`${queueNames([queue.definition])} is down or does not answer: see warrenctl explain`);
  }

  isDeleted({ id }: Queue): boolean {
    return !this.parts.broker.topology.queuesById.has(id);
  }

  /**
   * Yields the persistent messages up to the cut or the present end of the queue, or until it is deleted.
   * @param ask returns a slice. By default, without a cut
   * @throws AdminRefusal
   */
  async *slices(
    { queue, cursors }: { readonly queue: Queue; readonly cursors: Cursors },
    ask = (from: Cursors, until: number | null) => this.ask(queue, { type: 'slice', cursors: from, until }),
  ): AsyncGenerator<Answers['slice']> {
    let next = ask(cursors, null);
    for (let slice = await next; slice !== null; slice = await next) {
      next = slice.hasMore ? ask(slice.cursors, slice.until) : Promise.resolve(null);
      next.catch(() => {}); // the refusal is thrown when the caller asks for that slice
      yield slice;
    }
  }

  /**
   * Resolves with null if the queue was deleted.
   * @param watcher the node that is asked for a deleted queue, because its watch may have messages
   * @throws AdminRefusal
   */
  async ask<Asked extends Question>(
    { id }: Queue,
    question: Asked,
    watcher?: string,
  ): Promise<Answers[Asked['type']] | null> {
    const { broker, nodeId } = this.parts;
    for (const sinceMs = performance.now(); ; await pause(RETRY_MS)) {
      const queue = broker.topology.queuesById.get(id)?.queue;
      const leader = queue?.definition.leader ?? watcher;
      if (leader === undefined) return null;
      const answer = await (leader === nodeId
        ? answerAsLeader(broker.topology, this.watches, id, question)
        : this.askPeer(leader, { queueId: id, question }));
      if (answer !== null || queue === undefined) return answer as Answers[Asked['type']] | null; // of `answerAsLeader`
      if (!this.isDeleted(queue)) this.checkPatience(queue, sinceMs);
    }
  }

  /** Resolves with null if the node does not answer, or is of a release that does not know the question. */
  async askSmall(nodeId: string, question: SmallQuestion): Promise<SmallAnswer | null> {
    if (nodeId === this.parts.nodeId) return readSmallQueues(this.parts.broker.topology, this.watches, question);
    return (await this.askPeer(nodeId, question)) as SmallAnswer | null; // of `readSmallQueues`
  }

  /** Resolves with the ids of the node's queues that should be read first. */
  async tellWatches(nodeId: string, cutId: string, step: WatchStep): Promise<readonly number[]> {
    const { broker, questions } = this.parts;
    if (nodeId === this.parts.nodeId) return this.watches.answer(broker.topology, cutId, step).urgent;
    const urgent = (await questions?.ask(nodeId, { about: 'backup', cutId, step }))?.['urgent'];
    return Array.isArray(urgent) ? urgent : [];
  }

  private async askPeer(nodeId: string, question: PeerQuestion): Promise<object | null> {
    const ask = async (asked: PeerQuestion) =>
      ((await this.parts.questions?.ask(nodeId, { about: 'backup', ...asked })) ?? null) as Piece | null;
    const answer = await ask(question);
    if (answer?.token === undefined) return answer;
    const { token, bytes, attachment, ...fields } = answer;
    const payload = attachment.length === bytes ? attachment : Buffer.concat([attachment], bytes);
    for (let start = attachment.length; start < bytes;) {
      const piece = await ask({ token, start });
      if (piece === null) return null;
      start += piece.attachment.copy(payload, start);
    }
    return { ...fields, payload };
  }

  async answerPeer(report: Report): Promise<ReportAnswer> {
    const asked = report as PeerQuestion; // made by `askPeer` or `tellWatches`
    if ('token' in asked) {
      const payload = this.kept.get(asked.token)?.payload;
      return payload === undefined ? null : this.pieceOf({}, payload, asked.token, asked.start);
    }
    const { topology } = this.parts.broker;
    if ('step' in asked) return JSON.stringify(this.watches.answer(topology, asked.cutId, asked.step));
    const answer = await ('small' in asked
      ? readSmallQueues(topology, this.watches, asked)
      : answerAsLeader(topology, this.watches, asked.queueId, asked.question));
    if (answer === null || !('payload' in answer)) return JSON.stringify(answer);
    const { payload, ...fields } = answer;
    return this.pieceOf(fields, payload, ++this.lastToken, 0);
  }

  private pieceOf(fields: object, payload: Buffer, token: number, start: number): ReportAnswer {
    clearTimeout(this.kept.get(token)?.timer);
    this.kept.delete(token);
    if (start + PIECE_BYTES < payload.length && this.kept.size < KEPT_MAX) {
      this.kept.set(token, { payload, timer: setTimeout(() => this.kept.delete(token), REPORT_TIMEOUT_MS).unref() });
    }
    const text = JSON.stringify({ ...fields, token, bytes: payload.length });
    return { text, attachment: payload.subarray(start, start + PIECE_BYTES) };
  }
}

export function unavailable(reason: string): AdminRefusal {
  return new AdminRefusal('unavailable', reason);
}
