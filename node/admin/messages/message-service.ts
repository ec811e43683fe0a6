/**
 * The operations on messages. Opens a session for the user, and passes questions to the node that must answer them.
 *
 * Between nodes, questions and answers are reports with `about: 'messages'`. Permissions are checked on the node that
 * got the request.
 */

import { hash, randomUUID } from 'node:crypto';
import { hasFeature, needsFeature } from '../../../cluster/metadata/features.ts';
import { siteOf } from '../../../cluster/metadata/site.ts';
import type { MetadataClient } from '../../../cluster/metadata-client.ts';
import { whenDecided } from '../../access/access.ts';
import { isLoginOf } from '../../access/user-names.ts';
import { within } from '../../base/within.ts';
import { notFound } from '../../broker/base/names.ts';
import { preconditionFailed, Refusal } from '../../broker/base/refusal.ts';
import type { Broker } from '../../broker/broker.ts';
import type { Identity, Session } from '../../broker/front-end/session.ts';
import { GROUP_ORDERS } from '../../broker/queue/inspection/group-figures.ts';
import type { Queue } from '../../broker/queue/queue.ts';
import { isStream, type Stream } from '../../broker/stream/stream.ts';
import type { Log } from '../../plugin-api/log.ts';
import { type Actor, isAdministrator, sessionOf } from '../actor.ts';
import type { ClusterSurvey } from '../objects/cluster-survey.ts';
import type { Destruction, LeaderGuard } from '../objects/queue-operations.ts';
import type { PeerQuestions, Report } from '../peers/peer-questions.ts';
import { checkGet, Getter } from './getter.ts';
import { type GroupRow, HEAD, type LeaderQuestion, LeaderReads, RUNNING } from './leader-reads.ts';
import {
  JOB_CONDITIONS,
  type PeekPage,
  type PeekRequest,
  type PublishRequest,
  type Selection,
  type TakenMessages,
  type TransferRequest,
} from './message-operations.ts';
import { bodyOf, peek } from './peek.ts';
import { peekStream, streamBody } from './peek-stream.ts';
import { publishOne } from './publish-one.ts';
import { checkSelection, isEverything } from './selection.ts';
import { type AskLeader, SourceQueue } from './source-queue.ts';
import { Transfer } from './transfer.ts';
import type { TransferStatus } from './transfer-status.ts';
import { TransferTarget } from './transfer-target.ts';
import { checkNoRival, repeatedIn, Transfers, transferIdOf } from './transfers.ts';
import { requestMemory, unavailable } from './waiting.ts';

export const PEEKS_MAX = 32;
/** How long a request, or the stop of the node, waits for a transfer to end. */
const TRANSFER_WAIT_MS = 1000;
/** A node remembers this many publishes with a request id. */
export const REMEMBERED_PUBLISHES_MAX = 1000;
const ALIVENESS_QUEUE = 'aliveness-test';

export interface MessageParts {
  readonly nodeId: string;
  readonly nodeName: string;
  readonly metadata: MetadataClient;
  readonly broker: Broker;
  /** Null if this node is alone. */
  readonly questions: PeerQuestions | null;
  readonly maxMessageBytes: number;
  readonly log: Log;
  readonly survey: () => ClusterSurvey;
}

type NodeQuestion =
  | { readonly of: 'queue'; readonly queueId: number; readonly question: LeaderQuestion }
  | { readonly of: 'publish'; readonly key: string }
  | { readonly of: 'transfers'; readonly cancelId: string | null };

export class MessageService {
  private readonly parts: MessageParts;
  private readonly leaderReads: LeaderReads;
  private readonly ownTransfers: Transfers;
  /** The logins that have started the running transfers of this node. */
  private readonly logins = new Map<Transfer, Identity>();
  /** The results of the publishes with a request id, oldest first. `isRouted` is null without a confirm. */
  private readonly published = new Map<string, { isRouted: boolean | null }>();
  private peekCount = 0;
  private isStopped = false;

  constructor(parts: MessageParts) {
    this.parts = parts;
    this.leaderReads = new LeaderReads(parts.broker.topology);
    this.ownTransfers = new Transfers(parts.log);
  }

  /**
   * Resolves when all queues have confirmed the message.
   * @param requestId if a running node remembers it, the result is that of the first request
   * @returns whether it was routed to a queue
   */
  async publish(actor: Actor, request: PublishRequest, requestId: string | null = null): Promise<boolean> {
    const session = await this.movingSessionOf(actor);
    const isRouted = await (requestId
      ? this.publishOnce(session, request, requestId)
      : this.publishIn(session, request));
    if (isRouted === null) throw unavailable('no confirm has arrived yet: the message may still be enqueued');
    return isRouted;
  }

  /** A request that was refused can be repeated. The same id with another message is another request. */
  private async publishOnce(session: Session, { body, ...rest }: PublishRequest, requestId: string) {
    const { user, vhost } = session.identity;
    const key = hash('sha256', JSON.stringify([user, vhost, requestId, rest, hash('sha256', body)]));
    const answers = await this.askAll({ of: 'publish', key });
    const former = this.published.get(key) ?? answers.find((answer) => answer !== null && 'isRouted' in answer);
    if (former !== undefined) return typeof former.isRouted === 'boolean' ? former.isRouted : null;
    const result = this.published.getOrInsert(key, { isRouted: null });
    if (this.published.size > REMEMBERED_PUBLISHES_MAX) this.published.delete(this.published.keys().next().value!);
    result.isRouted = await this.publishIn(session, { body, ...rest }).catch((refusal) => {
      this.published.delete(key);
      throw refusal;
    });
    return result.isRouted;
  }

  private async publishIn(session: Session, request: PublishRequest): Promise<boolean | null> {
    const { broker, maxMessageBytes } = this.parts;
    const bytes = request.body.length;
    if (bytes > maxMessageBytes) {
      throw preconditionFailed(`message size ${bytes} is larger than configured max size ${maxMessageBytes}`);
    }
    this.checkActive();
    if (broker.alarms.reason !== null) throw unavailable(`publishing is blocked: ${broker.alarms.reason}`);
    return publishOne(session, request, broker.clientMemory);
  }

  /** Takes up to `count` messages with basic.get. The caller must call `finish`. */
  async get(actor: Actor, name: string, count: number): Promise<TakenMessages> {
    return this.getIn(await this.movingSessionOf(actor), name, count);
  }

  private async getIn(session: Session, name: string, count: number): Promise<TakenMessages> {
    const queue = await whenDecided(() => session.queueForReading(name));
    checkGet(queue);
    const { broker } = this.parts;
    const memory = requestMemory(broker.clientMemory, session.identity.vhost);
    const getter = new Getter(session, queue, broker.nextHolderId(), memory);
    await getter.take(count);
    return getter;
  }

  /** Declares the queue `aliveness-test`, publishes a message to it and takes one. */
  async testAliveness(actor: Actor): Promise<void> {
    const session = await sessionOf(this.parts.broker, actor);
    const flags = { isPassive: false, isDurable: false, isExclusive: false, isAutoDelete: false };
    await session.declareQueue({ name: ALIVENESS_QUEUE, ...flags, arguments: [] });
    // Check the read permission first, so that a refusal leaves no message in the queue.
    await whenDecided(() => session.queueForReading(ALIVENESS_QUEUE));
    const body = Buffer.from('test_message');
    await this.publishIn(session, { exchange: '', routingKey: ALIVENESS_QUEUE, properties: {}, body });
    const taken = await this.getIn(session, ALIVENESS_QUEUE, 1);
    const isEmpty = taken.messages.length === 0;
    await taken.finish('accept');
    if (isEmpty) throw unavailable(`the test message did not arrive in queue '${ALIVENESS_QUEUE}'`);
  }

  private get hasJobSearch(): boolean {
    return hasFeature(this.parts.metadata.view, 'job_search');
  }

  private checkJobSearch({ headers }: Selection): void {
    const name = JOB_CONDITIONS.find((condition) => headers.some(([header]) => header === `:${condition}`));
    if (name !== undefined && !this.hasJobSearch) throw preconditionFailed(`${name} ${needsFeature('job_search')}`);
  }

  peek(actor: Actor, request: PeekRequest): Promise<PeekPage> {
    return this.read(actor, request.queue, (source) => {
      this.checkJobSearch(request.selection);
      if (!(source instanceof SourceQueue)) return peekStream(source, request);
      if (request.from !== null) throw preconditionFailed(`from: expected a stream, but '${request.queue}' is a queue`);
      return peek(source, request, isEverything(request.selection) || !this.hasJobSearch ? HEAD : RUNNING);
    });
  }

  /** Returns the complete body of a ready message, or that of an unacknowledged one if it fits into one chunk. */
  body(actor: Actor, queue: string, id: string): Promise<AsyncIterable<Buffer>> {
    return this.read(actor, queue, (source) =>
      source instanceof SourceQueue ? bodyOf(source, id, this.hasJobSearch ? RUNNING : HEAD) : streamBody(source, id),
    );
  }

  /** Makes the delayed messages of a queue ready, and returns their number. Needs the configure permission. */
  async retryDelayed(actor: Actor, name: string): Promise<number> {
    const session = await sessionOf(this.parts.broker, actor);
    const find = (): Queue => {
      const queue = session.queueForDeleting(name);
      if (queue === null) throw notFound('queue', name, actor.vhost);
      if (isStream(queue)) throw preconditionFailed(`'${name}' is a stream: it has no delayed messages`);
      this.checkServed(actor.vhost);
      return queue;
    };
    return (await whenDecided(() => new SourceQueue(find, this.askLeader))).run({ type: 'retry', id: randomUUID() });
  }

  /** The last step of a purge or a deletion with a guard. Returns null if the leader's answer was lost. */
  async destroy({ vhost, name, conditions }: Destruction, { queueId, ...guard }: LeaderGuard): Promise<number | null> {
    const find = (): Queue => {
      const queue = this.parts.broker.topology.queuesById.get(queueId)?.queue;
      if (queue === undefined) throw notFound('queue', name, vhost);
      return queue;
    };
    const [source, id] = [new SourceQueue(find, this.askLeader), randomUUID()];
    if (conditions === undefined) return source.run({ type: 'purge', id, ...guard });
    const count = await source.run({ type: 'delete', id, ...guard, conditions }).catch((error) => {
      if (error instanceof Refusal && error.kind === 'not-found') return null;
      throw error;
    });
    await this.parts.metadata.catchUp();
    return count;
  }

  /** Returns the largest groups of a queue and those with settings, or the one with `key`. Keys need the read permission. */
  groups(actor: Actor, name: string, countMax: number, sort: string, key?: string): Promise<readonly GroupRow[]> {
    return this.read(actor, name, async (source) => {
      if (!(source instanceof SourceQueue)) throw preconditionFailed(`'${name}' is a stream: it has no message groups`);
      const order = GROUP_ORDERS.find((each) => each === sort);
      if (order === undefined) throw preconditionFailed(`sort: expected one of ${GROUP_ORDERS.join(', ')}`);
      if (order !== 'size' && !this.hasJobSearch) throw preconditionFailed(`sort ${needsFeature('job_search')}`);
      const { rows } = await source.ask({ type: 'groups', countMax, order, key });
      if (key === undefined) return rows;
      // A leader of an earlier release ignores the key, and returns its largest groups.
      if (rows.some((row) => row.key === key)) return rows.filter((row) => row.key === key || row.key === null);
      throw preconditionFailed(`the leader of '${name}' runs an earlier release, which finds only the largest groups`);
    });
  }

  /** Starts a transfer on this node, and waits up to a second for its end. */
  async startTransfer(actor: Actor, request: TransferRequest): Promise<TransferStatus> {
    checkTransfer(request);
    this.checkJobSearch(request.selection);
    const { broker, nodeName, survey } = this.parts;
    const session = await this.movingSessionOf(actor);
    const { user } = session.identity;
    const origin = { id: transferIdOf(user, actor.vhost, request), node: nodeName, user, vhost: actor.vhost };
    const isExclusive = !request.isDryRun && (request.action === 'move' || request.requestId !== null);
    const others = isExclusive ? await this.clusterTransfers(null) : [];
    const former = repeatedIn(others, origin.id);
    if (former !== null) return former;
    const transfer = await whenDecided(() => {
      const source = new SourceQueue(() => session.queueForReading(request.queue), this.askLeader);
      if (isStream(session.queueForReading(request.queue))) {
        const remedy = 'Only retention removes its messages, and a shovel copies them';
        throw preconditionFailed(`'${request.queue}' is a stream: expected a classic or quorum queue. ${remedy}`);
      }
      const target = request.target && new TransferTarget(session, broker.topology, survey, request.target);
      return new Transfer(origin, request, source, target, broker.alarms);
    });
    const overtaking = repeatedIn(this.ownTransfers.list(), origin.id);
    if (overtaking !== null) return overtaking;
    checkNoRival(transfer.status, others);
    const ended = this.ownTransfers.start(transfer).then(() => this.logins.delete(transfer));
    this.logins.set(transfer, session.identity);
    await within(TRANSFER_WAIT_MS, ended);
    return { ...transfer.status };
  }

  /** Cancels the transfers of a user on this node. */
  revoke(user: string): void {
    for (const [transfer, login] of this.logins) if (isLoginOf(user, login)) transfer.cancel();
  }

  /** Lists running and recent transfers on all nodes: the user's own, or all for administrators. */
  async transfers({ user, vhost }: Actor): Promise<readonly TransferStatus[]> {
    const all = await this.clusterTransfers(null);
    return all.filter((status) => status.vhost === vhost && (status.user === user?.name || isAdministrator(user)));
  }

  /** Stops a transfer after its current batch. */
  async cancelTransfer(actor: Actor, id: string): Promise<void> {
    const isIn = (list: readonly TransferStatus[]): boolean => list.some((status) => status.id === id);
    if (isIn(await this.transfers(actor)) && isIn(await this.clusterTransfers(id))) return;
    throw new Refusal('not-found', `no running node has a transfer '${id}' in vhost '${actor.vhost}'`);
  }

  /** Answers another node with JSON. */
  async answerPeer(question: Report): Promise<string | null> {
    try {
      return JSON.stringify(await this.answer(question));
    } catch (error) {
      // A malformed question or a bug must not end the process.
      this.parts.log.warn('could not answer a question about messages', { error: String(error) });
      return null;
    }
  }

  /** Answers a question of this node or another one. Returns null if the question cannot be answered here. */
  private async answer(report: Report): Promise<object | null> {
    const asked = report as NodeQuestion; // made by `ask`
    if (this.isStopped) return null;
    if (asked.of === 'queue') return this.leaderReads.answer(asked.queueId, asked.question);
    if (asked.of === 'publish') return this.published.get(asked.key) ?? {};
    if (asked.of !== 'transfers') return null;
    if (asked.cancelId !== null) this.ownTransfers.cancel(asked.cancelId);
    return this.ownTransfers.list();
  }

  /** Lets transfers finish their current batch, so that a normal stop leaves no duplicates. */
  async stop(): Promise<void> {
    await within(TRANSFER_WAIT_MS, this.ownTransfers.cancelAll());
    this.isStopped = true;
  }

  private async read<T>(actor: Actor, queue: string, read: (source: SourceQueue | Stream) => Promise<T>): Promise<T> {
    if (this.peekCount >= PEEKS_MAX) throw unavailable(`this node already runs ${PEEKS_MAX} peeks: try again later`);
    this.peekCount++;
    try {
      const session = await sessionOf(this.parts.broker, actor);
      const source = await whenDecided(() => {
        const found = session.queueForReading(queue);
        if (isStream(found)) return found; // its copy can have messages that the old broker lacks
        this.checkServed(actor.vhost);
        return new SourceQueue(() => session.queueForReading(queue), this.askLeader);
      });
      return await read(source);
    } finally {
      this.peekCount--;
    }
  }

  /** Opens a session that adds or removes messages of applications. */
  private async movingSessionOf(actor: Actor): Promise<Session> {
    const session = await sessionOf(this.parts.broker, actor);
    this.checkServed(actor.vhost);
    this.checkActive();
    return session;
  }

  /** Throws if another site serves the clients. */
  private checkActive(): void {
    const { role } = siteOf(this.parts.metadata.view);
    if (role !== 'active') throw unavailable(`this site serves no clients, because its role is '${role}'`);
  }

  /** Throws if another broker has the messages of the vhost, as during a migration. */
  private checkServed(vhost: string): void {
    const copy = this.parts.broker.copiedVhosts.get(vhost);
    if (copy !== undefined) throw unavailable(copy.reason);
  }

  /** Returns the transfers of all nodes that answer. @param cancelId a transfer to cancel */
  private async clusterTransfers(cancelId: string | null): Promise<readonly TransferStatus[]> {
    const answers = await this.askAll({ of: 'transfers', cancelId });
    return answers.flatMap((answer) => (Array.isArray(answer) ? answer : []));
  }

  private askAll(question: NodeQuestion): Promise<(object | null)[]> {
    return Promise.all(Array.from(this.parts.metadata.view.rows('nodes'), ({ nodeId }) => this.ask(nodeId, question)));
  }

  private readonly askLeader: AskLeader = (nodeId, queueId, question) => {
    if (this.isStopped) throw unavailable('the node is stopping');
    return this.ask(nodeId, { of: 'queue', queueId, question });
  };

  private async ask(nodeId: string, question: NodeQuestion): Promise<object | null> {
    if (nodeId === this.parts.nodeId) return this.answer(question);
    return this.parts.questions?.ask(nodeId, { about: 'messages', ...question }) ?? null;
  }
}

function checkTransfer({ action, queue, target, selection, countMax, ratePerSecond }: TransferRequest): void {
  checkSelection(selection);
  if (action === 'delete' && target !== null) throw preconditionFailed('delete: expected no target');
  if (action === 'delete' && isEverything(selection) && countMax === null) {
    throw preconditionFailed('delete: expected ids, a filter or a count. To delete all messages, purge the queue');
  }
  if (action !== 'delete' && target === null) throw preconditionFailed(`${action}: expected a target`);
  if (action === 'move' && target?.type === 'queue' && target.name === queue) {
    throw preconditionFailed(`move: expected another queue than '${queue}' as the target`);
  }
  if (countMax !== null && countMax < 1) throw preconditionFailed('count: expected at least 1');
  if (ratePerSecond !== null && ratePerSecond < 1) throw preconditionFailed('rate: expected at least 1');
}
