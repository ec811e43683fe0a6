/**
 * Requests statistics from all members, including this node, and adds them up. Members that do not answer are
 * listed in `silentNodes`.
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import type { NodeDefinition } from '../../../cluster/metadata/definitions.ts';
import type { MetadataView } from '../../../cluster/metadata-client.ts';
import type { PeerQuestions, Report } from '../peers/peer-questions.ts';
import type { HistoryTimes } from './history-times.ts';
import { type Layout, layouts } from './layouts.ts';
import { allKeys, type ClientKind, type NamedKind } from './local-statistics.ts';
import { addMeasured, type Measured, nothingMeasured } from './measured.ts';
import { countMax, type StatisticsAnswer, type StatisticsQuestion } from './statistics-answers.ts';

export interface AskedCluster {
  readonly nodeId: string;
  readonly view: MetadataView;
  /** Null: this node is alone. */
  readonly questions: Pick<PeerQuestions, 'ask' | 'isLinked'> | null;
  /** Returns this node's own answer. */
  answer(question: StatisticsQuestion): object;
}

/** The questions for one request of an operator. */
export class ClusterQuestions {
  /** Names of members that did not answer. */
  readonly silentNodes: string[] = [];
  private readonly cluster: AskedCluster;
  private readonly times: HistoryTimes;

  constructor(cluster: AskedCluster, times: HistoryTimes) {
    this.cluster = cluster;
    this.times = times;
  }

  /** @param keys null: all */
  async named(kind: NamedKind, keys: readonly string[] | null): Promise<ReadonlyMap<string, Measured>> {
    const sum = new Map<string, Measured>();
    const all = keys ?? [...allKeys(this.cluster.view, kind)];
    await this.ofMembers(async (member) => {
      const own = kind === 'queues' ? this.ledBy(member, all) : all;
      for (let at = 0; at < own.length; at += countMax(this.times)) {
        const question = { of: kind, keys: own.slice(at, at + countMax(this.times)), times: this.times };
        const answer = await this.ask(member, question, layouts[kind]);
        if (answer === null) return false;
        addRows(layouts[kind], sum, answer);
      }
      return true;
    });
    return sum;
  }

  /** @param keys null: all */
  async clients(kind: ClientKind, keys: readonly string[] | null): Promise<ReadonlyMap<string, Measured>> {
    const sum = new Map<string, Measured>();
    await this.ofMembers(async (member) => {
      for (let after: number | null = -1; after !== null;) {
        const question: StatisticsQuestion = { of: kind, keys, after, times: this.times };
        const answer = await this.ask(member, question, layouts[kind]);
        if (answer === null) return false;
        addRows(layouts[kind], sum, answer);
        after = answer.after !== null && answer.after > after ? answer.after : null;
      }
      return true;
    });
    return sum;
  }

  /** @param vhosts null: all */
  async totals(vhosts: readonly string[] | null): Promise<Measured> {
    const sum = nothingMeasured(layouts.vhosts);
    await this.ofMembers(async (member) => {
      const answer = await this.ask(member, { of: 'totals', vhosts, times: this.times }, layouts.vhosts);
      if (answer === null) return false;
      for (const [, measured] of answer.rows) addMeasured(layouts.vhosts, sum, measured);
      return true;
    });
    return sum;
  }

  /** Returns the statistics of a member, or null if it does not answer. */
  async node(member: NodeDefinition): Promise<(StatisticsAnswer & { readonly facts: Report }) | null> {
    const answer = await this.ask(member, { of: 'node', times: this.times }, layouts.nodes);
    if (answer === null) return null;
    return { ...answer, facts: (answer.raw['facts'] ?? {}) as Report };
  }

  /** Returns the members in the order in which they joined. */
  members(): readonly NodeDefinition[] {
    return [...this.cluster.view.rows('nodes')].sort((a, b) => (a.joinedAt ?? 0) - (b.joinedAt ?? 0));
  }

  isRunning({ nodeId, isUp }: NodeDefinition): boolean {
    const { cluster } = this;
    return nodeId === cluster.nodeId || (isUp !== false && cluster.questions?.isLinked(nodeId) === true);
  }

  /** Returns the unprocessed answer of a member, or null if it does not answer. */
  async askRaw(member: NodeDefinition, question: StatisticsQuestion): Promise<Report | null> {
    const { cluster } = this;
    if (member.nodeId === cluster.nodeId) {
      await nextTurn(); // a long list is made over many turns
      return cluster.answer(question) as Report;
    }
    if (cluster.questions === null || !this.isRunning(member)) return null;
    return await cluster.questions.ask(member.nodeId, { about: 'statistics', ...question });
  }

  private async ofMembers(ask: (member: NodeDefinition) => Promise<boolean>): Promise<void> {
    const members = this.members();
    const answers = await Promise.all(members.map(ask));
    for (const [i, isAnswered] of answers.entries()) if (!isAnswered) this.silentNodes.push(members[i]!.name);
  }

  private ledBy({ nodeId }: NodeDefinition, keys: readonly string[]): readonly string[] {
    return keys.filter((key) => this.cluster.view.get('queues', key)?.leader === nodeId);
  }

  private async ask(
    member: NodeDefinition,
    question: StatisticsQuestion,
    layout: Layout,
  ): Promise<(StatisticsAnswer & { readonly raw: Report }) | null> {
    const raw = await this.askRaw(member, question);
    if (raw === null || !Array.isArray(raw['rows']) || !Array.isArray(raw['columns'])) return null;
    // the result of `answerStatistics`, possibly from another release
    const answer = raw as unknown as StatisticsAnswer;
    const places = layout.columns.map((name) => answer.columns.indexOf(name));
    const isSame = answer.columns.length === places.length && places.every((place, column) => place === column);
    const rows = isSame ? answer.rows : answer.rows.map(([key, measured]) => [key, inOrder(measured, places)] as const);
    return { columns: layout.columns, rows, after: answer.after ?? null, raw };
  }
}

/** Reorders the columns of another release. Missing columns are 0. */
function inOrder({ values, rates, samples }: Measured, places: readonly number[]): Measured {
  return {
    values: places.map((place) => values[place] ?? 0),
    rates: places.map((place) => rates[place] ?? 0),
    samples: places.map((place) => samples[place] ?? []),
  };
}

function addRows(layout: Layout, sum: Map<string, Measured>, { rows }: StatisticsAnswer): void {
  for (const [key, measured] of rows) {
    const known = sum.get(key);
    if (known === undefined) sum.set(key, measured);
    else addMeasured(layout, known, measured);
  }
}
