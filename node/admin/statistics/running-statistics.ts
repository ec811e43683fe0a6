/**
 * Combines the parts of one node's statistics: the sampler with its timer, the figures of the process, and the answers
 * to operators and to other nodes.
 */

import type { Broker } from '../../broker/broker.ts';
import type { NodeConfig } from '../../config/config.ts';
import type { AskedCluster } from './cluster-questions.ts';
import { ClusterStatistics, type StatisticsParts } from './cluster-statistics.ts';
import { layouts } from './layouts.ts';
import { LocalStatistics } from './local-statistics.ts';
import { type FiguresParts, NodeFigures } from './node-figures.ts';
import { Sampler } from './sampler.ts';
import { Sampling } from './sampling.ts';
import { answerStatistics, type StatisticsQuestion } from './statistics-answers.ts';
import { TieredSamples, tiersOf } from './tiered-samples.ts';

const INTERVAL_MS_MIN = 1000;

export interface RunningStatisticsParts
  extends Omit<AskedCluster, 'answer'>,
    Pick<StatisticsParts, 'clock'>,
    Pick<FiguresParts, 'churn' | 'status' | 'plugins'> {
  readonly values: Pick<
    NodeConfig,
    'ratesMode' | 'sampleRetention' | 'statisticsIntervalMs' | 'isCollectorDisabled' | 'authMechanisms'
  >;
  readonly broker: Pick<Broker, 'topology' | 'connections'>;
}

export class RunningStatistics {
  readonly operations: ClusterStatistics;
  private readonly parts: RunningStatisticsParts;
  private readonly sampler: Sampler;
  private readonly local: LocalStatistics;
  private readonly figures: NodeFigures;
  private readonly sampling: Sampling;
  private readonly restart: () => void;
  private isStopped = false;

  /** @param restart replaces this object by one without samples */
  constructor(parts: RunningStatisticsParts, restart: () => void) {
    this.restart = restart;
    const { broker, view, values, clock, churn, status } = parts;
    const intervalMs = Math.max(INTERVAL_MS_MIN, values.statisticsIntervalMs);
    const retention = values.sampleRetention.global;
    this.parts = parts;
    this.sampler = new Sampler(broker, {
      intervalMs,
      viewedHistoryMs: (values.sampleRetention.basic[0]?.ageSeconds ?? 60) * 1000,
      retention,
    });
    this.local = new LocalStatistics(broker, view, this.sampler);
    this.figures = new NodeFigures({
      churn,
      status,
      exchangeTypes: broker.topology.exchangeTypes,
      plugins: parts.plugins,
      ratesMode: values.ratesMode,
      authMechanisms: values.authMechanisms,
      sampleBytes: () => this.sampler.bytes,
      samples: new TieredSamples(tiersOf(layouts.nodes, retention, intervalMs)),
    });
    this.sampling = new Sampling({ pass: (nowMs) => this.pass(nowMs) }, clock, intervalMs);
    this.operations = new ClusterStatistics({ ...parts, answer: (question) => this.answer(question) });
  }

  start(): void {
    if (this.parts.values.isCollectorDisabled) return;
    this.parts.broker.connections.endedCounters = this.sampler;
    this.sampling.start();
  }

  stop(): void {
    this.isStopped = true;
    this.parts.broker.connections.endedCounters = null;
    this.sampling.stop();
    this.figures.stop();
  }

  answer(question: Readonly<Record<string, unknown>> | StatisticsQuestion): object {
    // The question comes from `ClusterQuestions` on this or another node.
    return answerStatistics(question as StatisticsQuestion, this.local, this.figures, () => {
      if (!this.isStopped) this.restart();
    });
  }

  private *pass(nowMs: number): Generator<void> {
    const isMemoryLow = this.parts.status().alarms.includes('memory');
    this.figures.sample(nowMs);
    this.operations.watchMembers(nowMs);
    yield* this.sampler.pass(nowMs, isMemoryLow);
  }
}
