/**
 * Explains the cluster, a node or an exchange. These need the answers of all running nodes:
 *
 *   {about: 'findings', vhosts}            -> a `Survey`
 *   {about: 'findings', vhosts, exchange}  -> the node's `ExchangeReport` of this exchange
 *   {about: 'findings', vhost, queue}     -> the `Waits` of the node's publishers for this queue
 *
 * If a node does not answer, the findings say that it was not examined.
 */
import { type QueueDefinition, rowKey } from '../../../../cluster/metadata/definitions.ts';
import { FEATURE_LEVEL, featureStatuses, heldUntilMs } from '../../../../cluster/metadata/features.ts';
import { nodeNameOf } from '../../../../cluster/metadata/node-names.ts';
import { resourceText } from '../../../../proto/base/text/resource-text.ts';
import { Slices } from '../../../base/slices.ts';
import { count, duration, names } from '../../../base/words.ts';
import type { Exchange } from '../../../broker/exchange/exchange.ts';
import type { Vhost } from '../../../broker/topology/vhost.ts';
import type { MemberStatus } from '../../peers/cluster-operations.ts';
import { holdingsOf } from '../../peers/node-removal.ts';
import type { Report } from '../../peers/peer-questions.ts';
import { LEFT_QUEUE_KIND, type TaskStatus } from '../../task-operations.ts';
import { explainRoomWait } from '../explain-alarms.ts';
import type { ExplainParts } from '../explain-parts.ts';
import { blameTask, explainTask, isOfExchange } from '../explain-task.ts';
import {
  type ClusterExplanation,
  type Explanation,
  explanationOf,
  type Finding,
  type Viewer,
  warning,
} from '../finding.ts';
import { availability } from '../queue/explain-queue.ts';
import { withClientAdvice } from '../queue/explain-session.ts';
import { explainZoneMajority } from '../queue/explain-zones.ts';
import { leaderNameOf, missingCopiesOf } from '../queue/queue-facts.ts';
import { exchangeStateOf } from '../route/exchange-facts.ts';
import {
  type ExchangeState,
  explainExchange,
  messageCountOf,
  storeDown,
  typeMissing,
} from '../route/explain-exchange.ts';
import { explainFeatures } from './explain-features.ts';
import { explainFaults, explainMajority, explainNode, explainRunning } from './explain-node.ts';
import { FindingGroups } from './finding-groups.ts';
import { type ExchangeReport, reportExchange, runningIds, type Survey, surveyNode } from './local-survey.ts';

type Keys = Pick<ExchangeReport, 'keys' | 'lackingNodes'>;
/** Empty if the node has an older release. */
type Waits = { readonly waits?: readonly Finding[] };

export class ClusterExplainer {
  private readonly parts: ExplainParts;

  constructor(parts: ExplainParts) {
    this.parts = parts;
  }

  async cluster(viewer: Viewer | null): Promise<ClusterExplanation> {
    const vhostNames = viewer?.vhosts ?? [...this.parts.topology.vhosts.keys()];
    const [{ answers, incomplete }, status, tasks] = await Promise.all([
      this.askAll<Survey>({ vhosts: vhostNames }),
      viewer === null || viewer.seesNodes ? this.parts.cluster.status() : null,
      this.parts.tasks({ skipsGauges: true }),
    ]);
    const vhosts = this.vhostsOf(vhostNames);
    const groups = new FindingGroups();
    await this.addNodes(groups, status?.members ?? []);
    await this.addUnavailableQueues(groups, vhosts);
    await this.addExchanges(groups, answers, viewer);
    for (const task of tasks) {
      const isOrphan = task.kind === LEFT_QUEUE_KIND && !this.parts.topology.vhosts.has(task.vhost);
      if (viewer === null || (isOrphan ? viewer.seesNodes : viewer.vhosts.includes(task.vhost)))
        this.addTask(groups, task);
    }
    for (const group of answers.flatMap((survey) => survey.groups)) groups.merge(group);
    const majority = status === null ? null : explainMajority(status.members);
    const zones = status === null ? null : explainZoneMajority([...this.parts.view.rows('nodes')]);
    const faults = explainFaults(status?.members ?? []);
    const ofObjects = groups
      .findings()
      .map((found) => (found.object ? blameTask(found, found.object, tasks, this.parts.clock.wallMs()) : found));
    const { view, features } = this.parts;
    const heldMs = (heldUntilMs(view) ?? 0) - this.parts.clock.wallMs();
    const upgrade = status && explainFeatures(featureStatuses(view), features.obstacles(FEATURE_LEVEL), heldMs);
    const explanation = explanationOf('the cluster', [...faults, majority, ...ofObjects, zones, incomplete, upgrade]);
    const facts = {
      ...explanation,
      isHealthy: explanation.findings.every(({ severity }) => severity === 'note'),
      nodeCount: status?.members.length ?? null,
      queueCount: vhosts.reduce((sum, { queues }) => sum + queues.size, 0),
      longestWaitMs: Math.max(0, ...answers.map((survey) => survey.longestWaitMs)),
    };
    const seesNothing = status === null && vhosts.length === 0;
    return { ...facts, summary: seesNothing ? 'You have no access to any virtual host.' : summaryOf(facts) };
  }

  async node(name: string): Promise<Explanation> {
    const { members } = await this.parts.cluster.status();
    const faults = explainFaults(members).filter(({ object }) => object?.name === name);
    const findings = await this.nodeFindings(name, members);
    return explanationOf(`node '${name}'`, [...faults, ...findings, explainMajority(members)]);
  }

  async exchange(vhost: Vhost, exchange: Exchange, viewer: Viewer | null): Promise<Explanation> {
    const { name, type } = exchange.definition;
    const [{ answers, incomplete }, tasks] = await Promise.all([
      this.askAll<Keys>({ vhosts: [vhost.name], exchange: name }),
      this.parts.tasks({ kind: type, vhost: vhost.name, name, skipsGauges: true }),
    ]);
    const lackingNodes = answers.flatMap((answer) => answer.lackingNodes);
    const keys = answers.flatMap((answer) => answer.keys);
    const state = await exchangeStateOf(vhost, exchange, keys, viewer, new Slices());
    return explanationOf(resourceText('exchange', name, vhost.name), [
      typeMissing(type, lackingNodes),
      this.unavailableStores(vhost).get(name) ?? null,
      ...tasks.flatMap((task) => explainTask(task, this.parts.clock.wallMs())),
      ...this.explainKeys(state),
      incomplete,
    ]);
  }

  /** Returns a finding for each node whose publishers wait for room on a disk of the queue. */
  async roomWaits(vhost: string, queue: string): Promise<Finding[]> {
    return (await this.askAll<Waits>({ vhost, queue })).answers.flatMap(({ waits = [] }) => waits);
  }

  async answer({ vhosts: asked, exchange: name, vhost: vhostName, queue }: Report): Promise<Survey | Keys | Waits> {
    if (typeof queue === 'string') {
      const waits = this.parts.peerAlarms.roomWaits.filter((wait) => wait.vhost === vhostName && wait.name === queue);
      return { waits: waits.map((wait) => explainRoomWait(wait, this.parts.nodeName)) };
    }
    const vhosts = this.vhostsOf(Array.isArray(asked) ? asked : []);
    if (typeof name !== 'string') return surveyNode(this.parts, vhosts);
    const [vhost] = vhosts;
    const exchange = vhost?.exchanges.get(name);
    return vhost === undefined || exchange === undefined
      ? { keys: [], lackingNodes: [] }
      : reportExchange(this.parts, vhost, exchange);
  }

  private async askAll<T extends Survey | Keys | Waits>(
    question: Report,
  ): Promise<{ answers: T[]; incomplete: Finding | null }> {
    const { nodeId, peers, view } = this.parts;
    const ids = [...runningIds(this.parts)];
    const replies = await Promise.all(
      ids.map((id) =>
        id === nodeId ? this.answer(question) : (peers?.ask(id, { about: 'findings', ...question }) ?? null),
      ),
    );
    const answers = replies.filter((reply) => reply !== null) as T[]; // each node has called `answer`
    const silent = ids.filter((_id, at) => replies[at] === null).map((id) => nodeNameOf(view, id));
    if (silent.length === 0) return { answers, incomplete: null };
    const text = `The queues and publishers on ${names(silent)} were not examined.`;
    const advice = 'Check the load and the log of each of these nodes.';
    return { answers, incomplete: warning('not-examined', text, [], advice) };
  }

  private async nodeFindings(name: string, members: readonly MemberStatus[]): Promise<Finding[]> {
    const { view, startCommand } = this.parts;
    const running = members.filter(({ isRunning }) => isRunning).map((member) => member.name);
    const holdings = await holdingsOf(view, name, running);
    const member = members.find((one) => one.name === name);
    return member === undefined ? [] : explainNode({ ...holdings, member, members, startCommand });
  }

  private async addNodes(groups: FindingGroups, members: readonly MemberStatus[]): Promise<void> {
    for (const member of members) {
      const { name } = member;
      if (![...this.parts.view.rows('nodes')].some((node) => node.name === name)) continue; // removed meanwhile
      const findings = member.isRunning ? explainRunning(member) : await this.nodeFindings(name, members);
      for (const finding of findings) groups.add(finding, { kind: 'node', vhost: '', name });
    }
  }

  /** Adds what is in no survey: the queues without a running leader, and missing copies. */
  private async addUnavailableQueues(groups: FindingGroups, vhosts: readonly Vhost[]): Promise<void> {
    const running = runningIds(this.parts);
    const slices = new Slices();
    for (const vhost of vhosts) {
      const internal = Array.from(vhost.internalQueues.values(), ({ queue }) => queue.definition);
      for await (const batch of slices.batches([...this.parts.view.queuesOf(vhost.name), ...internal])) {
        for (const queue of batch) {
          const object = { kind: 'queue', vhost: vhost.name, name: queue.name } as const;
          if (!running.has(queue.leader) && queue.exchange === undefined) groups.add(this.unavailable(queue), object);
          for (const finding of missingCopiesOf(this.parts, queue)) groups.add(finding, object);
        }
      }
      for (const [name, finding] of this.unavailableStores(vhost)) {
        groups.add(finding, { kind: 'exchange', vhost: vhost.name, name });
      }
    }
  }

  /** Returns one finding for each exchange that has a queue without a running leader, by the name of the exchange. */
  private unavailableStores(vhost: Vhost): ReadonlyMap<string, Finding> {
    const running = runningIds(this.parts);
    const findings = new Map<string, Finding>();
    for (const { queue } of vhost.internalQueues.values()) {
      const { name, exchange, leader } = queue.definition;
      if (exchange === undefined || running.has(leader)) continue;
      findings.set(exchange, storeDown(name, this.unavailable(queue.definition)));
    }
    return findings;
  }

  private unavailable(queue: QueueDefinition): Finding {
    const replicas = this.parts.replicas?.of(queue)?.rows ?? [];
    return availability({ name: queue.name, type: queue.type, leader: leaderNameOf(this.parts.view, queue), replicas });
  }

  private addTask(groups: FindingGroups, task: TaskStatus): void {
    const object = { kind: isOfExchange(task) ? 'exchange' : 'task', vhost: task.vhost, name: task.name } as const;
    for (const finding of explainTask(task, this.parts.clock.wallMs())) {
      if (finding.severity !== 'note') groups.add(finding, object);
    }
  }

  private async addExchanges(groups: FindingGroups, surveys: readonly Survey[], viewer: Viewer | null): Promise<void> {
    const merged = new Map<string, Required<ExchangeReport>>();
    for (const { vhost, name, keys, lackingNodes } of surveys.flatMap((survey) => survey.exchanges)) {
      const id = rowKey(vhost, name);
      const known = merged.get(id) ?? { keys: [], lackingNodes: [] };
      merged.set(id, {
        vhost,
        name,
        keys: [...known.keys, ...keys],
        lackingNodes: [...known.lackingNodes, ...lackingNodes],
      });
    }
    const slices = new Slices();
    for (const { vhost: vhostName, name, keys, lackingNodes } of merged.values()) {
      const vhost = this.parts.topology.vhosts.get(vhostName);
      const exchange = vhost?.exchanges.get(name);
      if (vhost === undefined || exchange === undefined) continue;
      const state = await exchangeStateOf(vhost, exchange, keys, viewer, slices);
      for (const finding of [typeMissing(state.type, lackingNodes), ...this.explainKeys(state)]) {
        if (finding === null || finding.severity === 'note') continue;
        groups.add(finding, { kind: 'exchange', vhost: vhostName, name }, messageCountOf(keys));
      }
    }
  }

  private explainKeys(state: ExchangeState): Finding[] {
    return explainExchange(state).map((found) => withClientAdvice(found, state.name === this.parts.mqttExchange()));
  }

  private vhostsOf(vhostNames: readonly string[]): readonly Vhost[] {
    return vhostNames.flatMap((name) => this.parts.topology.vhosts.get(name) ?? []);
  }
}

function summaryOf({ isHealthy, nodeCount, queueCount, longestWaitMs }: Omit<ClusterExplanation, 'summary'>): string {
  const size = `${nodeCount === null ? '' : `${count(nodeCount, 'node')}, `}${count(queueCount, 'queue')}`;
  if (!isHealthy) return `Needs attention: ${size}.`;
  if (queueCount === 0) return `Healthy: ${size}.`;
  // `duration` rounds down from two minutes on, so only shorter waits can be stated as an upper bound.
  const boundMs = Math.max(1, Math.ceil(longestWaitMs / 1000)) * 1000;
  const wait = boundMs <= 120_000 ? 'no message waits longer than' : 'the oldest message has waited for';
  return `Healthy: ${size}, ${wait} ${duration(boundMs)}.`;
}
