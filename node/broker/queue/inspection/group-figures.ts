/** Figures about the groups of a queue, for operators. They visit every group, but few ready messages. Cold path. */
import type { Message } from '../../../../proto/entry/message.ts';
import type { QueuedMessage } from '../../../../proto/entry/queued-message.ts';
import type { Unsettled } from '../consumers/unsettled.ts';
import type { Contents } from '../contents/contents.ts';
import type { Group } from '../groups/group.ts';
import type { GroupTable } from '../groups/group-table.ts';
import type { Groups } from '../groups/groups.ts';
import type { WorkStatus } from '../queue.ts';

/** How many unsorted messages are examined at each end of a lane. */
const EXAMINED_MAX = 1000;

export function groupStatus(groups: Groups, unsettled: Unsettled): Partial<WorkStatus> {
  const { table } = groups;
  const status = {
    queued: queuedUnsorted(groups),
    blocked: 0,
    blockedByRate: 0,
    blockedByPause: 0,
    groups: 0,
    groupsInTurn: 0,
  };
  let hot: Group | null = null;
  for (const group of table.byHash.values()) {
    const { takenCount, waitingCount } = group;
    if (takenCount > 0) status.groups++;
    if (table.isBlocked(group)) status.blocked += waitingCount;
    else if (waitingCount > 0) status.groupsInTurn++;
    const { concurrency } = group.own ?? table.settings;
    status.queued += Math.max(0, waitingCount - roomOf(table, group));
    if (concurrency === 0) status.blockedByPause += waitingCount;
    else if (takenCount >= concurrency) {
      if (waitingCount > (hot?.waitingCount ?? 0)) hot = group;
    } else if (group.isResting) status.blockedByRate += waitingCount;
  }
  const position = hot?.takerPosition ?? -1;
  const holder = [...unsettled.all()].find(({ items }) => items.get(position) !== null);
  const request = holder?.consumer?.request;
  const consumer = request ? { tag: request.consumerTag, connection: request.description.connectionName } : null;
  return { ...status, hotGroup: hot && { key: hot.key, blocked: hot.waitingCount, consumer } };
}

/** Returns how many messages of a group could start now. */
function roomOf(table: GroupTable, group: Group): number {
  const { concurrency, intervalMs } = group.own ?? table.settings;
  if (table.isBlocked(group)) return 0;
  return table.isExempt(group) ? Infinity : intervalMs > 0 ? 1 : concurrency - group.takenCount;
}

/**
 * Counts the unsorted messages that could not start now. If any examined one must wait, only one of the unexamined ones counts
 * as startable: an autoscaler then adds a worker, which makes the queue sort them.
 */
function queuedUnsorted(groups: Groups): number {
  const { lanes, examinedCount, startable } = examineUnsorted(groups);
  const count = lanes.reduce((sum, lane) => sum + lane.count, -groups.backlog.sorter.sortedCount);
  const queuedCount = examinedCount - startable.length;
  return queuedCount === 0 ? 0 : queuedCount + Math.max(0, count - examinedCount - 1);
}

function examineUnsorted({ table, backlog: { sorter } }: Groups) {
  const lanes = sorter.tracks.flatMap((tracks) => tracks?.lane ?? []);
  const examined = lanes.flatMap(({ arrivals }) => arrivals.list(0, EXAMINED_MAX));
  const rooms = new Map<number, number>();
  const startable = examined.filter(({ message }) => {
    const hash = table.key.hashOf(message!);
    const group = table.byHash.get(hash) ?? table.newGroup(hash, message!);
    const room = rooms.get(hash) ?? roomOf(table, group) - group.waitingCount;
    rooms.set(hash, room - 1);
    return room > 0;
  });
  return { lanes, examinedCount: examined.length, startable };
}

/**
 * Returns the age of the oldest ready message that its group would let start, or null if there is none. An unexamined
 * message counts as one, because an alert must not miss a job behind the backlog of a paused group.
 */
export function oldestStartableMs({ groups }: Contents, messageTimeMs: number): number | null {
  if (groups === null) return null;
  const { lanes, startable } = examineUnsorted(groups);
  let sinceMs = startable.reduce((least, { arrivedAtMs }) => Math.min(least, arrivedAtMs), Infinity);
  for (const { arrivals } of lanes) {
    const unexamined = arrivals.list(0, EXAMINED_MAX + 1)[EXAMINED_MAX];
    const gapMs = arrivals.gap.count > 0 ? (arrivals.gap.arrivedAtMs ?? 0) : Infinity;
    sinceMs = Math.min(sinceMs, unexamined?.arrivedAtMs ?? Infinity, gapMs);
  }
  for (const group of groups.table.byHash.values()) {
    for (let track = roomOf(groups.table, group) > 0 ? group.track : null; track !== null; track = track.sibling) {
      const { passed } = groups.backlog.sorter.tracks[track.lane]!;
      sinceMs = Math.min(sinceMs, passed.get(track.first)?.arrivedAtMs ?? passed.arrivedAtMs);
    }
  }
  return sinceMs === Infinity ? null : Math.round(messageTimeMs - sinceMs);
}

interface ListedGroup {
  readonly group: Group;
  /** Ready messages, and those that wait for their retry. */
  waiting: number;
  running: number;
  /** The arrival of the oldest message that waits for its retry, or Infinity. */
  delayedSinceMs: number;
  /** The lowest position of the waiting messages, or Infinity. */
  firstPosition: number;
  readonly runningMs: number | null;
}

interface ListedQueue {
  readonly contents: Contents;
  readonly unsettled: Unsettled;
  heldMs(item: QueuedMessage): number;
}

export const GROUP_ORDERS = ['size', 'oldest-waiting', 'oldest-running'] as const;
export type GroupOrder = (typeof GROUP_ORDERS)[number];

/** The highest rank comes first. */
const RANKS: Readonly<Record<GroupOrder, (listed: ListedGroup) => number>> = {
  size: ({ waiting, running }) => waiting + running,
  'oldest-waiting': ({ firstPosition }) => Math.max(0, Number.MAX_SAFE_INTEGER - firstPosition),
  'oldest-running': ({ runningMs }) => (runningMs ?? -1) + 1,
};

/** Returns the first groups in an order, then those with the keys in `pinned`, and the number of waiting messages in no group. */
export function listedGroups(queue: ListedQueue, countMax: number, order: GroupOrder, pinned: ReadonlySet<string>) {
  const { groups, delayed: aside } = queue.contents;
  if (groups === null) return { chosen: [], unknownCount: 0 };
  const { byHash, slots, delayed } = groups.table;
  const longestMs = new Map<Group | undefined, number>();
  for (const { items } of queue.unsettled.all()) {
    for (const item of items.values()) {
      const group = slots.get(item.position);
      longestMs.set(group, Math.max(longestMs.get(group) ?? 0, Math.round(queue.heldMs(item))));
    }
  }
  const listedOf = (group: Group): ListedGroup => {
    let firstPosition = Infinity;
    for (let { track } = group; track !== null; track = track.sibling)
      firstPosition = Math.min(firstPosition, track.first);
    const runningMs = longestMs.get(group) ?? null;
    return {
      group,
      waiting: group.waitingCount,
      running: group.takenCount,
      delayedSinceMs: Infinity,
      firstPosition,
      runningMs,
    };
  };
  const withRetries = new Map<number, ListedGroup>();
  for (const { position, arrivedAtMs } of aside?.values() ?? []) {
    const group = slots.get(position) ?? delayed.get(position);
    if (group === undefined) continue;
    const listed = withRetries.getOrInsertComputed(group.hash, () => listedOf(byHash.get(group.hash) ?? group));
    listed.waiting++;
    listed.firstPosition = Math.min(listed.firstPosition, position);
    if (slots.has(position)) listed.running--;
    listed.delayedSinceMs = Math.min(listed.delayedSinceMs, arrivedAtMs);
  }
  const rankOf = RANKS[order];
  const byRank = (a: ListedGroup, b: ListedGroup): number => rankOf(b) - rankOf(a);
  const largest: ListedGroup[] = [];
  const found: ListedGroup[] = [];
  // A scheduled message joins its group when it is due.
  let unknownCount = queue.contents.total(({ shownAs }) => shownAs === 'ready' || shownAs === 'retry');
  let rankMin = 0;
  const offer = (listed: ListedGroup): void => {
    unknownCount -= listed.waiting;
    if (pinned.has(listed.group.key)) found.push(listed);
    if (rankOf(listed) <= rankMin || largest.push(listed) <= 2 * countMax) return;
    rankMin = rankOf(largest.sort(byRank).splice(countMax)[0]!);
  };
  for (const listed of withRetries.values()) offer(listed);
  for (const group of byHash.values()) if (!withRetries.has(group.hash)) offer(listedOf(group));
  return { chosen: [...new Set([...largest.sort(byRank).slice(0, countMax), ...found.sort(byRank)])], unknownCount };
}

/** Returns whether a ready message waits for a slot or for the rate of its group. */
export function isBlocked({ groups, lanes }: Contents, { lane, position }: QueuedMessage, content: Message): boolean {
  const passed = lanes.all().find((each) => each.lane === lane)?.passed;
  if (groups === null || passed?.positions.has(position) !== true) return false;
  const group = groups.table.byHash.get(groups.table.key.hashOf(content));
  return group !== undefined && groups.table.isBlocked(group);
}
