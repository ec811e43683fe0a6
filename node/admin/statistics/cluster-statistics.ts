/**
 * The statistics of the cluster for operators: asks all members, and turns what they have measured into RabbitMQ's
 * counters.
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import type { NodeDefinition } from '../../../cluster/metadata/definitions.ts';
import { totalQueueCount } from '../../../cluster/metadata-client.ts';
import type { Clock } from '../../../proto/base/time/clock.ts';
import { AdminRefusal } from '../../base/admin-refusal.ts';
import type { NodeConfig } from '../../config/config.ts';
import { type AskedCluster, ClusterQuestions } from './cluster-questions.ts';
import { type HistoryTimes, historyTimes, noTimes } from './history-times.ts';
import { churnNames, layouts } from './layouts.ts';
import { addMeasured, forgetLengths, type Measured, nothingMeasured, statisticsOf } from './measured.ts';
import type {
  Counters,
  History,
  MemoryBreakdown,
  NodeStatistics,
  ObjectKind,
  ObjectStatistics,
  ObjectStatisticsResult,
  StatisticsOperations,
  TotalStatistics,
} from './operations.ts';
import { vhostColumns } from './vhost-row.ts';

export interface StatisticsParts extends AskedCluster {
  readonly values: Pick<NodeConfig, 'ratesMode' | 'sampleRetention'>;
  readonly clock: Pick<Clock, 'wallMs'>;
}

export class ClusterStatistics implements StatisticsOperations {
  readonly ratesMode: StatisticsOperations['ratesMode'];
  readonly retention: StatisticsOperations['retention'];
  private readonly parts: StatisticsParts;
  /** Since when each member is known to be down (Unix ms), by name. */
  private downSinceMs: ReadonlyMap<string, number> = new Map();

  constructor(parts: StatisticsParts) {
    const { ratesMode, sampleRetention } = parts.values;
    const agesOf = (name: keyof typeof sampleRetention) => sampleRetention[name].map(({ ageSeconds }) => ageSeconds);
    this.parts = parts;
    this.ratesMode = ratesMode;
    this.retention = { global: agesOf('global'), basic: agesOf('basic'), detailed: agesOf('detailed') };
  }

  /** Records which members are down. Call it with each pass of the sampler. */
  watchMembers(nowMs: number): void {
    const { questions } = this.ask(null);
    const down = questions.members().filter((member) => !questions.isRunning(member));
    this.downSinceMs = new Map(down.map(({ name }) => [name, this.downSinceMs.get(name) ?? nowMs]));
  }

  async objects(
    kind: ObjectKind,
    keys: readonly string[] | 'all',
    history: History | null,
  ): Promise<ObjectStatisticsResult> {
    const { questions, times } = this.ask(history);
    const wanted = keys === 'all' ? null : keys;
    const isClients = kind === 'connections' || kind === 'channels';
    const measured = await (isClients ? questions.clients(kind, wanted) : questions.named(kind, wanted));
    const byKey = new Map<string, ObjectStatistics>();
    for (const [key, object] of measured) {
      if (kind === 'vhosts') this.forgetIncomplete(object, questions, times);
      byKey.set(key, this.shown(statisticsOf(layouts[kind], object, times)));
      if (byKey.size % 1000 === 0) await nextTurn();
    }
    return { byKey, silentNodes: questions.silentNodes };
  }

  async totals(vhosts: readonly string[] | null, history: History | null): Promise<TotalStatistics> {
    const { questions, times } = this.ask(history);
    // As in RabbitMQ, the range of the message rates also applies to the churn.
    const churnTimes = { ...times, nodeStats: times.nodeStats ?? times.messageRates };
    const [measured, churn] = await Promise.all([
      questions.totals(vhosts),
      vhosts === null ? this.churn(churnTimes) : null,
    ]);
    this.forgetIncomplete(measured, questions, times);
    const { messageStats, counters } = this.shown(statisticsOf(layouts.vhosts, measured, times));
    return {
      messageStats: messageStats ?? {},
      queueTotals: only(counters, [
        'messages',
        'messages_ready',
        'messages_unacknowledged',
        'messages_delayed',
        'messages_in_streams',
      ]),
      objectTotals: { ...this.declared(vhosts), ...clientsOf(measured) },
      churnRates: churn ?? {},
      silentNodes: questions.silentNodes,
    };
  }

  async reset(node: string | null): Promise<{ readonly silentNodes: readonly string[] }> {
    const { questions } = this.ask(null);
    const members = node === null ? questions.members() : [memberNamed(questions, node)];
    const answers = await Promise.all(members.map((member) => questions.askRaw(member, { of: 'reset' })));
    return { silentNodes: members.filter((_, i) => answers[i] === null).map(({ name }) => name) };
  }

  async nodes(history: History | null): Promise<readonly NodeStatistics[]> {
    const { questions, times } = this.ask(history);
    return await Promise.all(
      questions.members().map(async (member) => {
        const answer = await questions.node(member);
        const measured = answer?.rows[0]?.[1] ?? null;
        return {
          name: member.name,
          type: member.kind,
          isRunning: questions.isRunning(member),
          isDrained: member.drain !== undefined,
          facts: answer?.facts ?? null,
          counters: measured === null ? {} : statisticsOf(layouts.nodes, measured, times).counters,
        };
      }),
    );
  }

  async memory(node: string): Promise<MemoryBreakdown | null> {
    const { questions } = this.ask(null);
    const answer = await questions.askRaw(memberNamed(questions, node), { of: 'memory' });
    return (answer?.['memory'] ?? null) as MemoryBreakdown | null;
  }

  /** @throws AdminRefusal invalid */
  private ask(history: History | null): { readonly questions: ClusterQuestions; readonly times: HistoryTimes } {
    const times = history === null ? noTimes : historyTimes(history, this.parts.clock.wallMs());
    return { questions: new ClusterQuestions(this.parts, times), times };
  }

  /** Leaves out the total lengths from the time in which a silent member was running: only it knows its part. */
  private forgetIncomplete(totals: Measured, { silentNodes }: ClusterQuestions, { lengths }: HistoryTimes): void {
    if (lengths === null) return;
    for (const name of silentNodes)
      forgetLengths(layouts.vhosts, totals, lengths, this.downSinceMs.get(name) ?? Infinity);
  }

  private shown(statistics: ObjectStatistics): ObjectStatistics {
    return this.ratesMode === 'none' ? { ...statistics, messageStats: null } : statistics;
  }

  private async churn(times: HistoryTimes): Promise<Counters> {
    const questions = new ClusterQuestions(this.parts, times);
    const sum: Measured = nothingMeasured(layouts.nodes);
    for (const answer of await Promise.all(questions.members().map((member) => questions.node(member)))) {
      for (const [, measured] of answer?.rows ?? []) addMeasured(layouts.nodes, sum, measured);
    }
    return only(statisticsOf(layouts.nodes, sum, times).counters, churnNames);
  }

  private declared(vhosts: readonly string[] | null): { readonly queues: number; readonly exchanges: number } {
    const { view } = this.parts;
    if (vhosts === null) return { queues: totalQueueCount(view), exchanges: view.size('exchanges') };
    const wanted = new Set(vhosts);
    let exchanges = 0;
    for (const { vhost } of view.rows('exchanges')) if (wanted.has(vhost)) exchanges++;
    return { queues: vhosts.reduce((total, vhost) => total + view.queueCount(vhost), 0), exchanges };
  }
}

function memberNamed(questions: ClusterQuestions, node: string): NodeDefinition {
  const member = questions.members().find(({ name }) => name === node);
  if (member === undefined) throw new AdminRefusal('no-node', `there is no node '${node}' in the cluster`);
  return member;
}

function clientsOf({ values }: Measured) {
  return {
    connections: values[vhostColumns.connections]!,
    channels: values[vhostColumns.channels]!,
    consumers: values[vhostColumns.consumers]!,
  };
}

function only(counters: Counters, names: readonly string[]): Counters {
  return Object.fromEntries(names.flatMap((name) => (counters[name] === undefined ? [] : [[name, counters[name]]])));
}
