/**
 * One node's part of `explain cluster`: findings about the queues that it leads, and the unroutable keys of its
 * publishers. The work is done in slices, and the size of the result does not depend on the number of objects.
 */

import { Slices } from '../../../base/slices.ts';
import type { Exchange } from '../../../broker/exchange/exchange.ts';
import { UnknownExchangeType } from '../../../broker/exchange/unknown-type.ts';
import type { UnroutableKey } from '../../../broker/exchange/unroutable-keys.ts';
import type { LiveQueue } from '../../../broker/queue/live-queue.ts';
import { ledQueueOf } from '../../../broker/stored/internal-queues.ts';
import type { Vhost } from '../../../broker/topology/vhost.ts';
import { fieldsOf } from '../../objects/cluster-survey.ts';
import { isRunning } from '../../peers/cluster-operations.ts';
import { explainRoomWait } from '../explain-alarms.ts';
import type { ExplainParts } from '../explain-parts.ts';
import type { Finding } from '../finding.ts';
import { DeadLetterStores } from '../queue/dead-letter-stores.ts';
import { explainQueue } from '../queue/explain-queue.ts';
import { consumerStateColumns, numberColumns, queueStateOf } from '../queue/queue-facts.ts';
import { unroutableKeysOf } from '../route/exchange-facts.ts';
import { messageCountOf } from '../route/explain-exchange.ts';
import { type FindingGroup, FindingGroups } from './finding-groups.ts';

/** Maximum number of exchanges that a node reports. It chooses those with the most unroutable messages. */
const EXCHANGES_MAX = 50;
/** Warnings that describe a configuration, or repeat that a node is down. Only `explain queue` shows them. */
const OMITTED: ReadonlySet<string> = new Set(['replicas-missing', 'dead-letter-cycle', 'expires', 'message-ttl']);
/** Codes of queues whose messages wait on purpose. */
const PARKED: ReadonlySet<string> = new Set(['dead-letters-waiting', 'delayed', 'session-offline']);

/** A busy queue pauses its publishers all the time. That is reported only if messages have waited for this long. */
const PAUSE_REPORTED_MS = 5000;

export interface ExchangeReport {
  readonly vhost: string;
  readonly name: string;
  readonly keys: readonly UnroutableKey[];
  /** The nodes that lack the type of the exchange. */
  readonly lackingNodes: readonly string[];
}

export interface Survey {
  readonly groups: readonly FindingGroup[];
  readonly exchanges: readonly ExchangeReport[];
  /** Age of the oldest message that waits for a consumer; 0 if there is none. */
  readonly longestWaitMs: number;
}

export async function surveyNode(parts: ExplainParts, vhosts: readonly Vhost[]): Promise<Survey> {
  const slices = new Slices();
  const groups = new FindingGroups();
  const exchanges: ExchangeReport[] = [];
  const running = runningIds(parts);
  let longestWaitMs = 0;
  const vhostNames = new Set(vhosts.map(({ name }) => name));
  for (const wait of parts.peerAlarms.roomWaits) {
    const object = { kind: 'queue', vhost: wait.vhost, name: wait.name } as const;
    if (vhostNames.has(wait.vhost)) groups.add(explainRoomWait(wait, parts.nodeName), object);
  }
  for (const vhost of vhosts) {
    let stores: DeadLetterStores | null = null;
    for await (const batch of slices.batches([...vhost.queues.values()])) {
      for (const { queue, isGone } of batch) {
        if (isGone || !queue.isLed || isQuiet(queue, running)) continue;
        stores ??= new DeadLetterStores(vhost);
        longestWaitMs = Math.max(longestWaitMs, examine(parts, vhost, queue, stores, groups));
        await slices.pause();
      }
    }
    for (const exchange of [...vhost.exchanges.values()]) {
      if (exchange.unroutable === null && !(exchange.type instanceof UnknownExchangeType)) continue;
      const report = reportExchange(parts, vhost, exchange);
      if (report.keys.length + report.lackingNodes.length > 0) exchanges.push(report);
      await slices.pause();
    }
  }
  const sorted = await slices.sorted(exchanges, (a, b) => messageCountOf(b.keys) - messageCountOf(a.keys));
  return { groups: groups.list(), exchanges: sorted.slice(0, EXCHANGES_MAX), longestWaitMs };
}

export function reportExchange(parts: ExplainParts, vhost: Vhost, exchange: Exchange): Required<ExchangeReport> {
  return {
    vhost: vhost.name,
    name: exchange.definition.name,
    keys: unroutableKeysOf(vhost, exchange, parts.clock.monotonicMs()),
    lackingNodes: exchange.type instanceof UnknownExchangeType ? [parts.nodeName] : [],
  };
}

export function runningIds({ view, nodeId, peers }: ExplainParts): ReadonlySet<string> {
  const running = [...view.rows('nodes')].filter((node) => isRunning(node, nodeId, peers));
  return new Set(running.map((node) => node.nodeId));
}

/**
 * Returns true if the queue needs no examination: it is empty and no stream, has lost no messages, holds no dead letters, and exactly its
 * running replicas are in sync. This test is cheap, and most queues pass it.
 */
function isQuiet(queue: LiveQueue, running: ReadonlySet<string>): boolean {
  const { type, replication } = queue.definition;
  const { deadLettersLost, droppedAtLimit, droppedRejected } = queue.counters;
  if (type === 'stream' || lengthOf(queue) + deadLettersLost + droppedAtLimit + droppedRejected > 0) return false;
  if (ledQueueOf(queue)?.inspector.hasHeldLetters === true) return false;
  // A quorum queue does not count a requeued message until its new position is committed.
  if (queue.counters.redeliver > 0 && queue.status().requeueLoop !== undefined) return false;
  return (
    replication?.replicas.every(({ nodeId }) => running.has(nodeId) === replication.inSync.includes(nodeId)) ?? true
  );
}

/** Adds the most serious findings of a queue. Returns how long its oldest message has waited for a consumer. */
function examine(
  parts: ExplainParts,
  vhost: Vhost,
  queue: LiveQueue,
  stores: DeadLetterStores,
  groups: FindingGroups,
): number {
  const [cells = []] = parts.rows.ofQueue('queues', queue, numberColumns);
  const numbers = fieldsOf(numberColumns, cells);
  const consumers = Array.from(parts.rows.ofQueue('consumers', queue, consumerStateColumns), (row) =>
    fieldsOf(consumerStateColumns, row),
  );
  const state = queueStateOf(parts, vhost, queue, { numbers, consumers }, stores);
  const { findings } = explainQueue({ ...state, missingCopies: [] }); // the asking node finds these in the metadata
  const waitMs = queue.definition.type === 'stream' ? 0 : (queue.status().oldestReadyMs ?? 0);
  const reported = findings.filter((finding) => isReported(finding, waitMs));
  const object = { kind: 'queue', vhost: vhost.name, name: queue.definition.name } as const;
  for (const finding of reported) {
    if (finding.severity === reported[0]!.severity) groups.add(finding, object, lengthOf(queue));
  }
  return findings.some(({ code }) => PARKED.has(code)) ? 0 : waitMs;
}

function lengthOf({ readyCount, unsettledCount, delayedCount = 0 }: LiveQueue): number {
  return readyCount + unsettledCount + delayedCount;
}

function isReported({ severity, code }: Finding, waitMs: number): boolean {
  if (severity === 'note') return code === 'dead-letters-waiting';
  return code === 'publishers-paused' ? waitMs >= PAUSE_REPORTED_MS : !OMITTED.has(code);
}
