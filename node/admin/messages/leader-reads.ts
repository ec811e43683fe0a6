/**
 * The leader's side of peeks and transfers: filters one slice of a queue, returns part of a large body, removes
 * messages, ends their delays, or purges or deletes the queue. Questions come from `SourceQueue`, on this node or as JSON from another one.
 *
 * Every question can be repeated safely. The answer null means that the caller should look up the leader and retry.
 */

import { setTimeout as pause } from 'node:timers/promises';
import type { OwnGroup } from '../../../cluster/metadata/definitions.ts';
import { withPlainBody } from '../../../proto/amqp10/plain-body.ts';
import type { Message } from '../../../proto/entry/message.ts';
import type { QueuedMessage } from '../../../proto/entry/queued-message.ts';
import { Slices } from '../../base/slices.ts';
import { within } from '../../base/within.ts';
import { preconditionFailed, type Refusal } from '../../broker/base/refusal.ts';
import { QueueClient } from '../../broker/proxy/queue-client.ts';
import type { LogRequest, LogSlice } from '../../broker/queue/contents-owner.ts';
import type { BrowsedMessage, BrowseRequest, Place, Slice } from '../../broker/queue/inspection/browser.ts';
import { type GroupOrder, listedGroups } from '../../broker/queue/inspection/group-figures.ts';
import type { LiveQueue } from '../../broker/queue/live-queue.ts';
import type { LocalQueue } from '../../broker/queue/local-queue.ts';
import type { QueueReply, QueueReplySink, RemoveConditions } from '../../broker/queue/queue.ts';
import { ledQueueOf } from '../../broker/stored/internal-queues.ts';
import { StreamClient } from '../../broker/stream/stream-client.ts';
import { StreamLeader } from '../../broker/stream/stream-leader.ts';
import type { Topology } from '../../broker/topology/topology.ts';
import { replyTo } from '../../network/consuming/ask-queue.ts';
import { guardProblem } from '../objects/counted-loss.ts';
import { isMarked, type Mark } from '../objects/mark.ts';
import type { LeaderGuard } from '../objects/queue-operations.ts';
import { bodyRange, peekedContent } from './content.ts';
import type { PeekedMessage, Selection } from './message-operations.ts';
import { hasFilter, identityOf, idOf, matchesFilter, placeOf } from './selection.ts';
import { ANSWER_MS, RETRY_MS } from './waiting.ts';

export const SLICE_COUNT_MAX = 512;
/** Maximum number of groups with settings that are listed besides the largest ones. Paused groups have precedence. */
const PINNED_GROUPS_MAX = 1000;
export const HEAD: Place = { lane: 255, position: 0 };
/** A search visits the unacknowledged messages first, as if they had a lane of their own. */
export const RUNNING: Place = { lane: 256, position: 0 };
/** Largest part of a body in one answer. */
export const CHUNK_BYTES = 1024 * 1024;
/**
 * Maximum number of large messages that stay in memory between two chunks, so that they are read from disk only once.
 */
const CACHED_COUNT_MAX = 2;
const CACHED_MS = 5000;
/** Longest wait for a running retry, purge or deletion before the answer says so. It is well below the time-out of questions. */
const RUNNING_MS = 1000;

/** Tells a node of 0.17.0 that messages may have returned. Its marked transfers then leave the redelivered ones. */
const RETURNS = { before: '0.0', after: '1.0' };

export interface ScanQuestion {
  readonly from: Place;
  /** The end of the queue according to the first answer. Later messages are left out. Null in the first question. */
  readonly until: number | null;
  readonly selection: Selection;
  /** True to search for the ids from `end` on, where their messages are if they have got new positions since a mark. */
  readonly haveMoved?: boolean;
  /** Leaves out the messages that were first stored at or after this position. */
  readonly end?: number | undefined;
  readonly skipCount: number;
  readonly countMax: number;
  readonly bodyBytesMax: number;
  /** True to get the body of an AMQP 1.0 message without its encoding. A transfer needs the message as it is stored. */
  readonly isJoined?: boolean;
}

export interface ScanAnswer {
  readonly messages: readonly PeekedMessage[];
  readonly examinedCount: number;
  readonly skippedCount: number;
  readonly until: number;
  /** All ready and delayed messages, when the scan began. */
  readonly waitingCount: number;
  /** Only from `RUNNING`: the unacknowledged messages from that place on, whether or not they match the filter. */
  readonly runningCount?: number;
  /** The part of `until` that was ready when the scan began. Later messages waited for their commit. */
  readonly readyUntil?: number;
  readonly returns?: typeof RETURNS;
  readonly next: Place | null;
}

interface GroupsQuestion {
  readonly countMax: number;
  readonly order?: GroupOrder;
  /** Asks for this group alone. */
  readonly key?: string | undefined;
}

export type LeaderQuestion =
  | ({ readonly type: 'scan' } & ScanQuestion)
  | { readonly type: 'chunk'; readonly id: string; readonly start: number; readonly isJoined?: boolean }
  | { readonly type: 'remove'; readonly ids: readonly string[] }
  | ({ readonly type: 'groups' } & GroupsQuestion)
  /** A question with a known `id` waits for the same retry. */
  | { readonly type: 'retry'; readonly id: string }
  | Destroying;

/** Only the leader of this epoch obeys, because another one does not know whether the `id` has run. */
type Destroying = { readonly id: string } & Omit<LeaderGuard, 'queueId'> &
  ({ readonly type: 'purge' } | { readonly type: 'delete'; readonly conditions: RemoveConditions });

/** The count is null without a refusal while the work is running. */
type Counted =
  { readonly count: number } | { readonly count: null; readonly refusal?: string; readonly kind?: 'unavailable' };

export type GroupRow = {
  /** Empty for the messages without a key. Null for the waiting messages whose keys the queue has not read. */
  readonly key: string | null;
  /** It includes the messages that wait for their retry. */
  readonly waiting: number;
  readonly running: number;
  /** The age of the oldest waiting message. Null if there is none, or if it is not known. */
  readonly oldest_ms: number | null;
  /** The time for which the oldest running message has been with its consumer, or null. */
  readonly running_ms: number | null;
  /** Null unless the group has settings of its own. */
  readonly settings: Omit<OwnGroup, 'key'> | null;
};

export interface LeaderAnswers {
  readonly scan: ScanAnswer;
  /** Null if the message is not ready any more. */
  readonly chunk: { readonly base64: string | null };
  readonly remove: { readonly count: number };
  readonly groups: { readonly rows: readonly GroupRow[] };
  readonly retry: Counted;
  readonly purge: Counted;
  readonly delete: Counted;
}

export class LeaderReads {
  private readonly topology: Topology;
  private readonly cached = new Map<string, { readonly message: Message; readonly timer: NodeJS.Timeout }>();
  /** The results of running and recent retries, purges and deletions, by id. */
  private readonly runs = new Map<string, Promise<Counted | 'lost'>>();

  constructor(topology: Topology) {
    this.topology = topology;
  }

  async answer(queueId: number, question: LeaderQuestion): Promise<LeaderAnswers[keyof LeaderAnswers] | null> {
    const live = this.topology.queuesById.get(queueId)?.queue ?? null;
    const queue = ledQueueOf(live);
    if (question.type === 'delete') {
      const led = queue ?? ledStreamOf(live);
      return led && this.once(question.id, () => destroy(led, question));
    }
    if (queue === null || queue.isOpening) return null;
    if (question.type === 'scan') {
      const answer = await (question.from.lane === RUNNING.lane ? scanRunning : scan)(queue, question);
      return answer && { ...answer, returns: RETURNS };
    }
    if (question.type === 'chunk') return this.chunk(queue, question);
    if (question.type === 'groups') return listGroups(queue, question);
    if (question.type === 'retry') return this.once(question.id, () => retryDelayed(queue));
    if (question.type === 'purge') return this.once(question.id, () => destroy(queue, question));
    return question.type === 'remove' ? remove(queue, question.ids) : null;
  }

  private async once(id: string, run: () => Promise<Counted | 'lost'>): Promise<Counted | null> {
    const forget = (): void => void setTimeout(() => this.runs.delete(id), ANSWER_MS).unref();
    if (!this.runs.has(id)) this.runs.set(id, run().finally(forget));
    const result = await within(RUNNING_MS, this.runs.get(id)!);
    if (result !== 'lost') return result ?? { count: null };
    this.runs.delete(id);
    return null;
  }

  private async chunk(
    queue: LocalQueue,
    { id, start, isJoined }: Extract<LeaderQuestion, { type: 'chunk' }>,
  ): Promise<LeaderAnswers['chunk'] | null> {
    const key = `${queue.id} ${id} ${isJoined}`;
    let message = this.cached.get(key)?.message;
    if (message === undefined) {
      const from = placeOf(id);
      const slice = await browse(queue, { from, until: from.position + 1, countMax: 1 });
      if (slice === null) return null;
      message = slice.messages.find(({ item }) => idOf(item) === id)?.message;
      if (message === undefined) return { base64: null };
      if (isJoined === true) message = withPlainBody(message);
    }
    clearTimeout(this.cached.get(key)?.timer);
    this.cached.delete(key);
    if (start + CHUNK_BYTES < message.bodyBytes && this.cached.size < CACHED_COUNT_MAX) {
      this.cached.set(key, { message, timer: setTimeout(() => this.cached.delete(key), CACHED_MS).unref() });
    }
    return { base64: bodyRange(message, start, start + CHUNK_BYTES).toString('base64') };
  }
}

async function scan(queue: LocalQueue, question: ScanQuestion): Promise<ScanAnswer | null> {
  const { selection, skipCount, countMax, haveMoved, end } = question;
  const { inspector } = queue;
  const until = question.until ?? inspector.nextPosition;
  const readyUntil = Math.min(until, inspector.readyEnd);
  const { waitingCount } = inspector;
  const isChosen = chooserOf(question);
  const places = haveMoved ? null : (selection.ids?.map(placeOf).sort(inspector.order) ?? null);
  const { lane, position } = question.from;
  const from = haveMoved ? { lane, position: Math.max(position, end!) } : firstFrom(queue, places, question.from);
  const isSearch = hasFilter(selection) || end !== undefined;
  const count = isSearch ? SLICE_COUNT_MAX : Math.min(SLICE_COUNT_MAX, skipCount + countMax);
  const slice = from === null ? { messages: [], next: null } : await browse(queue, { from, until, countMax: count });
  if (slice === null) return null;
  const messages: PeekedMessage[] = [];
  const turn = new Slices();
  let { next } = slice;
  let examinedCount = 0;
  let skippedCount = 0;
  for (const browsed of slice.messages) {
    if (messages.length === countMax) {
      next = { lane: browsed.item.lane, position: browsed.item.position };
      break;
    }
    await turn.pause();
    examinedCount++;
    if (!isChosen(browsed.item) || !(await matchesFilter(browsed.message, selection, inspector.groupKey))) continue;
    if (skippedCount < skipCount) skippedCount++;
    else messages.push(peeked(queue, browsed, question));
  }
  return {
    messages,
    examinedCount,
    skippedCount,
    until,
    readyUntil,
    waitingCount,
    next: firstFrom(queue, places, next),
  };
}

function chooserOf({ selection: { ids }, end = Infinity, haveMoved }: ScanQuestion): (item: QueuedMessage) => boolean {
  const identities = ids && new Set(ids.map(identityOf));
  return (item) =>
    (item.origin ?? item).position < end &&
    (!haveMoved || item.position >= end) &&
    identities?.has(identityOf(idOf(item))) !== false;
}

/** The backlog has no part in the time that this takes. */
async function scanRunning(queue: LocalQueue, question: ScanQuestion): Promise<ScanAnswer | null> {
  const { selection, skipCount, countMax, from } = question;
  const { inspector } = queue;
  const isChosen = chooserOf(question);
  const running = Array.from(queue.unsettled.all())
    .flatMap((holder) => Array.from(holder.items.values(), (item) => ({ item, request: holder.request })))
    .filter(({ item }) => item.position >= from.position && isChosen(item))
    .sort((a, b) => a.item.position - b.item.position);
  const counts = { examinedCount: 0, skippedCount: 0, waitingCount: 0, runningCount: running.length };
  const answer = { messages: [] as PeekedMessage[], until: 0, ...counts };
  const [turn, untilMs] = [new Slices(), performance.now() + RUNNING_MS];
  let stored: readonly QueuedMessage[] = [];
  let bytes = 0;
  for (const { item, request } of running) {
    const { position } = item;
    const isFull = answer.messages.length === countMax || bytes >= CHUNK_BYTES || performance.now() > untilMs;
    if (isFull) return { ...answer, next: { lane: RUNNING.lane, position } };
    await turn.pause();
    const storedCopy = () => stored.find((each) => each.position === position)?.message;
    if (item.message === null && !storedCopy()) {
      const slice = await readLog(queue, item.lane, { from: position, until: running.at(-1)!.item.position + 1 });
      if (slice === null) return null;
      stored = slice.items;
    }
    const message = item.message ?? storedCopy();
    if (!message) continue; // it has been settled meanwhile
    if (!(await matchesFilter(message, selection, inspector.groupKey))) continue;
    if (answer.skippedCount < skipCount) answer.skippedCount++;
    else {
      const connection = request?.description.connectionName ?? null;
      const holder = {
        consumer_tag: request?.consumerTag ?? null,
        connection,
        held_ms: Math.round(queue.heldMs(item)),
      };
      answer.messages.push({
        ...peeked(queue, { item, message, isRedelivered: item.isRedelivered }, question),
        holder,
      });
      bytes += Math.min(message.memoryBytes, question.bodyBytesMax + message.memoryBytes - message.bodyBytes);
    }
  }
  return { ...answer, next: HEAD };
}

export async function readLog(
  queue: LocalQueue | null,
  index: number,
  range: LogRequest['range'],
): Promise<LogSlice | null> {
  return queue === null ? { items: [], next: range.until } : within(ANSWER_MS, queue.inspector.readLog(index, range));
}

/** Returns the groups that a question asks for, and the keys of those that are listed even if they have no messages. */
function chooseGroups(queue: LocalQueue, { countMax, order = 'size', key }: GroupsQuestion) {
  const own = (queue.definition.groups ?? []).toSorted((a, b) => Number(b.paused ?? 0) - Number(a.paused ?? 0));
  const pinned = new Set(key === undefined ? own.slice(0, PINNED_GROUPS_MAX).map((group) => group.key) : [key]);
  return { pinned, ...listedGroups(queue, key === undefined ? countMax : 0, order, pinned) };
}

async function listGroups(queue: LocalQueue, question: GroupsQuestion): Promise<LeaderAnswers['groups'] | null> {
  const { inspector } = queue;
  queue.wake(); // for the current time
  const { chosen, pinned, unknownCount } = chooseGroups(queue, question);
  const rows: GroupRow[] = [];
  const settingsByKey = new Map(queue.definition.groups?.map(({ key, ...settings }) => [key, settings]));
  for (const { group, waiting, running, delayedSinceMs, runningMs } of chosen) {
    let oldestMs = delayedSinceMs === Infinity ? null : inspector.ageMs(delayedSinceMs);
    for (let { track } = group; track !== null; track = track.sibling) {
      if (track.count === 0) continue; // it has ended during a read
      const from = { lane: track.lane, position: track.first };
      const loaded = inspector.passedAt(from);
      const slice = loaded
        ? { messages: [{ item: loaded }] }
        : await browse(queue, { from, until: from.position + 1, countMax: 1 });
      if (slice === null) return null;
      for (const { item } of slice.messages) oldestMs = Math.max(oldestMs ?? 0, inspector.ageMs(item.arrivedAtMs));
    }
    const settings = settingsByKey.get(group.key) ?? null;
    pinned.delete(group.key);
    rows.push({ key: group.key, waiting, running, oldest_ms: oldestMs, running_ms: runningMs, settings });
  }
  for (const key of pinned)
    rows.push({
      key,
      waiting: 0,
      running: 0,
      oldest_ms: null,
      running_ms: null,
      settings: settingsByKey.get(key) ?? null,
    });
  if (unknownCount > 0)
    rows.push({ key: null, waiting: unknownCount, running: 0, oldest_ms: null, running_ms: null, settings: null });
  return { rows };
}

/** Removes those of the messages that are still ready, and answers when that is stored. */
async function remove(queue: LocalQueue, ids: readonly string[]): Promise<LeaderAnswers['remove'] | null> {
  const left = new Set(ids);
  const places = ids.map(placeOf).sort(queue.inspector.order);
  const until = Math.max(...places.map(({ position }) => position)) + 1;
  for (let from: Place | null = places[0] ?? null; from !== null;) {
    const slice = await browse(queue, { from, until, countMax: SLICE_COUNT_MAX }, (item) => left.delete(idOf(item)));
    if (slice === null) return null;
    from = firstFrom(queue, places, slice.next);
  }
  return (await isStored(queue)) ? { count: ids.length - left.size } : null;
}

function ledStreamOf(queue: LiveQueue | null): StreamLeader | null {
  const upstream = queue instanceof StreamClient ? queue.upstream : null;
  const led = upstream instanceof QueueClient ? upstream.led : upstream;
  return led instanceof StreamLeader ? led : null;
}

async function destroy(queue: LocalQueue | StreamLeader, question: Destroying): Promise<Counted> {
  const check = (count: number): Refusal | null => {
    const arrivedCount = queue.counters.publish + (question.type === 'purge' ? queue.counters.returned : 0);
    const problem = guardProblem(count, question.countMax, arrivedCount > (question.arrivedCount ?? Infinity));
    return problem === null ? null : preconditionFailed(problem);
  };
  let reply: QueueReply | null = null;
  if (question.epoch === queue.definition.epoch && question.type === 'delete') {
    const conditions = { ...question.conditions, check };
    reply = await within(
      ANSWER_MS,
      replyTo((sink) => queue.remove(conditions, sink, 0)),
    );
  } else if (question.epoch === queue.definition.epoch && !(queue instanceof StreamLeader)) {
    const { mark, countMax } = question;
    reply = await (mark ? purgeMarked(queue, mark, countMax) : replyOf(queue, (sink) => queue.purge(sink, 0, check)));
  }
  if (reply?.type === 'purged' || reply?.type === 'removed') return { count: reply.count };
  const lost = `the leader of the queue has changed or is too slow, and may have ${question.type}d it: count again`;
  if (reply?.type !== 'refused') return { count: null, refusal: lost };
  const { kind, message } = reply.refusal;
  return { count: null, refusal: message, ...(kind === 'unavailable' && { kind }) };
}

/** Purges the messages of a mark. Returns null if the queue has lost its leader. */
async function purgeMarked(queue: LocalQueue, mark: Mark, countMax: number): Promise<QueueReply | null> {
  const { inspector } = queue;
  // A queue that has no other messages is purged as a whole, without reading it.
  const checkWhole = (count: number): Refusal | null => {
    const hasLater = inspector.nextPosition > mark.end || queue.definition.epoch > mark.epoch;
    return hasLater || mark.ranges.length > 0 || count > countMax ? preconditionFailed('not the whole queue') : null;
  };
  const whole = await replyOf(queue, (sink) => queue.purge(sink, 0, checkWhole));
  if (whole?.type !== 'refused' || whole.refusal.kind !== 'precondition-failed') return whole;

  const isChosen = (item: QueuedMessage): boolean => isMarked(mark, item, item.origin ?? item);
  const visit = (shouldRemove: (item: QueuedMessage) => boolean) =>
    browseAll(queue, { from: HEAD, until: inspector.nextPosition, dropName: 'purged' }, shouldRemove);
  let count = 0;
  const countOne = (item: QueuedMessage): boolean => {
    if (isChosen(item)) count++;
    return false;
  };
  if (inspector.purgeableCount > countMax && !(await visit(countOne))) return null;
  const letterCount = inspector.countLetters(mark.end, isChosen);
  const problem =
    letterCount === null
      ? 'dead letters have arrived since the count: count again'
      : guardProblem(count + letterCount, countMax, false);
  if (problem !== null) return { type: 'refused', refusal: preconditionFailed(problem) };
  count = inspector.purgeLetters();
  // A message can return or become due behind the place that a round has reached.
  for (let before = -1; count > before;) {
    before = count;
    if (!(await visit((item) => isChosen(item) && count < countMax && ++count > 0))) return null;
    while (inspector.isPurging && !queue.isDeleted) await pause(RETRY_MS);
    if (!(await isStored(queue))) return null;
  }
  return { type: 'purged', count };
}

/** Makes all delayed retries ready, and resolves when that is stored. */
async function retryDelayed(queue: LocalQueue): Promise<{ readonly count: number } | 'lost'> {
  const { inspector } = queue;
  const { requeuer } = inspector;
  let count = 0;
  const release = (item: QueuedMessage): boolean => {
    if (requeuer.release(item)) count++;
    return false;
  };
  // The lanes come first, because their delayed messages may be set aside meanwhile.
  for (const range of inspector.rangesWithRetries) {
    if (!(await browseAll(queue, { ...range, isLanesOnly: true }, release))) return 'lost';
  }
  if (queue.isDeleted) return 'lost';
  count += inspector.retries?.count ?? 0;
  requeuer.releaseAll();
  queue.wake();
  while (inspector.retries?.isReleasing === true) await pause(RETRY_MS);
  requeuer.onStoredReleased();
  return (await isStored(queue)) ? { count } : 'lost';
}

/** Waits until all changes of the queue are stored. Returns false if it has lost its leadership, or takes too long. */
async function isStored(queue: LocalQueue): Promise<boolean> {
  return (await replyOf(queue, (sink) => queue.barrier(sink, 0)))?.type === 'stored';
}

/** Limits the wait, because a queue that loses its leadership does not answer. */
async function replyOf(queue: LocalQueue, ask: (sink: QueueReplySink) => void): Promise<QueueReply | null> {
  const answered = replyTo(ask);
  for (let waitedMs = 0; waitedMs < ANSWER_MS && !queue.isDeleted; waitedMs += RETRY_MS) {
    const reply = await within(RETRY_MS, answered);
    if (reply !== null) return reply;
  }
  return null;
}

/** Returns the first of the sorted `places` at or after `from`. @param places null for every place */
function firstFrom(queue: LocalQueue, places: readonly Place[] | null, from: Place | null): Place | null {
  if (places === null || from === null) return from;
  const compare = queue.inspector.order;
  return places.find((place) => compare(place, from) >= 0) ?? null;
}

function browse(
  queue: LocalQueue,
  range: Pick<BrowseRequest, 'from' | 'until' | 'countMax' | 'isLanesOnly' | 'dropName'>,
  shouldRemove: BrowseRequest['shouldRemove'] = () => false,
): Promise<Slice | null> {
  return within(ANSWER_MS, new Promise<Slice | null>((done) => queue.browse({ ...range, shouldRemove, done })));
}

/** Visits all messages of a range; with `isLanesOnly`, those of one lane. Returns false if the queue has lost its leader. */
async function browseAll(
  queue: LocalQueue,
  range: Pick<BrowseRequest, 'from' | 'until' | 'isLanesOnly' | 'dropName'>,
  shouldRemove: BrowseRequest['shouldRemove'],
): Promise<boolean> {
  const isInRange = ({ lane, position }: Place): boolean =>
    position < range.until && (range.isLanesOnly !== true || lane === range.from.lane);
  for (let from: Place | null = range.from; from !== null && isInRange(from);) {
    const slice = await browse(queue, { ...range, from, countMax: SLICE_COUNT_MAX }, shouldRemove);
    if (slice === null) return false;
    from = slice.next;
  }
  return true;
}

function peeked(
  { inspector }: LocalQueue,
  { item, message, isRedelivered }: BrowsedMessage,
  { bodyBytesMax, isJoined }: ScanQuestion,
): PeekedMessage {
  return {
    id: idOf(item),
    isRedelivered,
    deliveryCount: item.deliveryCount,
    ...inspector.waitOf(item, message),
    isPersistent: item.isPersistent || message.isPersistent,
    arrivedAtMs: item.arrivedAtMs,
    ...peekedContent(isJoined === true ? withPlainBody(message) : message, bodyBytesMax),
  };
}
