/**
 * Starts the statistics when the management plugin is enabled, or with the first question. Until then, none of their
 * code is loaded and no sample is taken.
 */
import type { MemoryBreakdown, StatisticsOperations } from './operations.ts';
import type { RunningStatistics, RunningStatisticsParts } from './running-statistics.ts';

export class OnDemandStatistics implements StatisticsOperations {
  private readonly parts: RunningStatisticsParts;
  private readonly onFault: (error: unknown) => void;
  private running: Promise<RunningStatistics> | null = null;
  private readonly unsubscribe: () => void;
  private isStopped = false;

  /** @param onFault called if the statistics can't be started */
  constructor(parts: RunningStatisticsParts, onFault: (error: unknown) => void) {
    this.onFault = onFault;
    this.parts = parts;
    this.unsubscribe = parts.plugins.subscribe(() => this.followPlugin());
    this.followPlugin();
  }

  get ratesMode(): StatisticsOperations['ratesMode'] {
    return this.parts.values.ratesMode;
  }

  get retention(): StatisticsOperations['retention'] {
    const { global, basic, detailed } = this.parts.values.sampleRetention;
    const ages = (policy: typeof global): readonly number[] => policy.map(({ ageSeconds }) => ageSeconds);
    return { global: ages(global), basic: ages(basic), detailed: ages(detailed) };
  }

  async stop(): Promise<void> {
    this.isStopped = true;
    this.unsubscribe();
    (await this.running?.catch(() => null))?.stop(); // a failed start was already reported
  }

  /** Answers another node, as JSON. */
  async answer(question: Readonly<Record<string, unknown>>): Promise<string> {
    const running = await this.load();
    try {
      return JSON.stringify(running.answer(question) ?? null);
    } catch {
      return 'null'; // a question in a form that this release does not know; the asking node reports no answer
    }
  }

  async objects(...question: Parameters<StatisticsOperations['objects']>) {
    return await (await this.load()).operations.objects(...question);
  }

  async totals(...question: Parameters<StatisticsOperations['totals']>) {
    return await (await this.load()).operations.totals(...question);
  }

  async reset(node: string | null) {
    return await (await this.load()).operations.reset(node);
  }

  async nodes(...question: Parameters<StatisticsOperations['nodes']>) {
    return await (await this.load()).operations.nodes(...question);
  }

  async memory(node: string): Promise<MemoryBreakdown | null> {
    return await (await this.load()).operations.memory(node);
  }

  /** Totals include closed channels only if they were sampled, so sampling can't wait for the first request. */
  private followPlugin(): void {
    if (this.parts.plugins.isEnabled('rabbitmq_management')) this.load().catch(this.onFault);
  }

  private restart(former: RunningStatistics): void {
    former.stop();
    this.running = null;
    this.load().catch(this.onFault);
  }

  private load(): Promise<RunningStatistics> {
    this.running ??= import('./running-statistics.ts').then(({ RunningStatistics }) => {
      const running: RunningStatistics = new RunningStatistics(this.parts, () => this.restart(running));
      if (!this.isStopped) running.start();
      return running;
    });
    return this.running;
  }
}
