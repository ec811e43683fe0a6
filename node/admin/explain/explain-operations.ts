/**
 * Collects the state of objects in the whole cluster and passes it to the rules that explain it. The rules are in the
 * `explain-*` files, which know neither nodes nor the metadata.
 */

import { type ExchangeDefinition, type NodeDefinition, rowKey } from '../../../cluster/metadata/definitions.ts';
import { AmqpError } from '../../../proto/amqp091/errors.ts';
import { fieldTable } from '../../../proto/amqp091/plain-table.ts';
import { encodeProperties, headersOf } from '../../../proto/amqp091/properties.ts';
import { resourceText } from '../../../proto/base/text/resource-text.ts';
import { Address } from '../../../proto/entry/address.ts';
import type { Message } from '../../../proto/entry/message.ts';
import { AdminRefusal, noVhost } from '../../base/admin-refusal.ts';
import { Refusal } from '../../broker/base/refusal.ts';
import type { Exchange } from '../../broker/exchange/exchange.ts';
import { MessageValidator } from '../../broker/publishing/message-validator.ts';
import { ineffectiveSettings } from '../../broker/queue/settings/ineffective-settings.ts';
import { policyProblem } from '../../broker/topology/definition-problems.ts';
import type { Vhost } from '../../broker/topology/vhost.ts';
import { nameOfConnection } from '../objects/provided-names.ts';
import type { Report } from '../peers/peer-questions.ts';
import { type ConnectionRows, oneConnection } from '../tables/report-answers.ts';
import { policiesIn } from '../vhosts/policies-in.ts';
import { warningsOf } from '../vhosts/policy-warnings.ts';
import { ClusterExplainer } from './cluster/explain-cluster.ts';
import { channelStateColumns, connectionStateColumns, connectionStateOf } from './connection/connection-facts.ts';
import { explainConnection } from './connection/explain-connection.ts';
import type { NodeAlarmState } from './explain-alarms.ts';
import type { ExplainParts } from './explain-parts.ts';
import { blamesConsumer, blameTask, explainTask } from './explain-task.ts';
import {
  type ClusterExplanation,
  type Explanation,
  explanationOf,
  type RouteQuestion,
  type Viewer,
  warning,
} from './finding.ts';
import { nameApplications } from './name-applications.ts';
import { permissionOf, publisherOf } from './permission-facts.ts';
import { explainPolicy } from './policy/explain-policy.ts';
import { policyStateOf } from './policy/policy-facts.ts';
import { DeadLetterStores } from './queue/dead-letter-stores.ts';
import { explainIneffective } from './queue/explain-policies.ts';
import { explainQueue } from './queue/explain-queue.ts';
import { withClientAdvice } from './queue/explain-session.ts';
import { consumerStateColumns, type LeaderRows, numberColumns, queueStateOf, verdictsOf } from './queue/queue-facts.ts';
import { walkDeadLetters } from './route/dead-letter-walk.ts';
import { type ExpectedBinding, explainRoute } from './route/explain-route.ts';
import { type Headers, headerMisses, nearestHeaderBindings } from './route/header-misses.ts';
import { nearBinding } from './route/near-binding.ts';
import { storingSteps, walkRoute } from './route/route-walk.ts';
import type { ClosedQueue } from './walk-types.ts';

/** Maximum number of binding keys that are compared with an unroutable key. */
const KNOWN_KEYS_MAX = 1000;

/** They work on every node, for objects of the whole cluster, and throw `AdminRefusal` for a missing one. */
export class ExplainOperations {
  private readonly parts: ExplainParts;
  private readonly explainer: ClusterExplainer;

  constructor(parts: ExplainParts) {
    this.parts = parts;
    this.explainer = new ClusterExplainer(parts);
  }

  async cluster(viewer: Viewer | null): Promise<ClusterExplanation> {
    return nameApplications(await this.explainer.cluster(viewer), this.parts.objects);
  }

  node(name: string): Promise<Explanation> {
    return this.explainer.node(name);
  }

  async exchange(vhostName: string, name: string, viewer: Viewer | null): Promise<Explanation> {
    const vhost = this.vhost(vhostName);
    return this.explainer.exchange(vhost, exchangeOf(vhost, name), viewer);
  }

  /** Answers a question of another node with JSON. */
  async answer(question: Report): Promise<string> {
    return JSON.stringify(await this.explainer.answer(question));
  }

  /**
   * @param user if not null, the result also says what this user may do with the queue
   * @param seesContent the caller may read the messages of the queue, and so the keys of its groups
   */
  async queue(vhostName: string, name: string, user: string | null, seesContent = false): Promise<Explanation> {
    const { view, policies, clock } = this.parts;
    const vhost = this.vhost(vhostName);
    const definition = view.get('queues', rowKey(vhostName, name));
    if (definition?.exchange !== undefined) {
      // The caller's permissions are not known here, so the routing keys of the exchange stay hidden.
      const viewer = { vhosts: [vhostName], seesNodes: false, mayRead: async () => false };
      return this.exchange(vhostName, definition.exchange, viewer);
    }
    const live = vhost.queues.get(name)?.queue;
    if (definition === null || live === undefined) {
      throw new AdminRefusal('no-queue', `${resourceText('queue', name, vhostName)} does not exist`);
    }
    const permission = user === null ? null : permissionOf(view, user, vhostName, name);
    const survey = this.parts.objects.survey();
    const [[numbers], consumers, alarms, waits] = await Promise.all([
      survey.queues([definition], numberColumns),
      survey.consumers([definition], consumerStateColumns),
      this.alarms(),
      this.explainer.roomWaits(vhostName, name),
    ]);
    const effective = policies.namesOfQueue(definition);
    const rows = { numbers, consumers } as LeaderRows; // they have the columns that were asked for
    const subject = { kind: 'queue', type: definition.type, name } as const;
    const explanation = explainQueue({
      ...queueStateOf(this.parts, vhost, live, rows, new DeadLetterStores(vhost)),
      policies: verdictsOf(subject, effective, ...policiesIn(view, vhostName)),
      alarms,
      permission,
      seesContent,
    });
    const tasks = explanation.findings.some(blamesConsumer) ? await this.parts.tasks({ skipsGauges: true }) : [];
    const findings = explanation.findings.map((found) => blameTask(found, definition, tasks, clock.wallMs()));
    findings.push(...waits, ...explainIneffective(ineffectiveSettings(definition, effective.definition, view)));
    return nameApplications(explanationOf(explanation.subject, findings), this.parts.objects);
  }

  /** Takes its name or pid, or the name that its application gave it. */
  async connection(name: string): Promise<Explanation> {
    const { view, nodeId, nodeName, peers } = this.parts;
    const question = {
      about: 'connection',
      connection: name,
      columns: connectionStateColumns,
      channelColumns: channelStateColumns,
    };
    const own = { nodeName, rows: oneConnection(this.parts, question) };
    const others = [...view.rows('nodes')].filter((node) => node.nodeId !== nodeId && peers?.isLinked(node.nodeId));
    const ask = async (node: NodeDefinition) => ({
      nodeName: node.name,
      rows: (await peers?.ask(node.nodeId, question)) as ConnectionRows | null, // made by `oneConnection`
    });
    const answers = own.rows.connection === null ? await Promise.all(others.map(ask)) : [own];
    const found = answers.find(({ rows }) => rows?.connection);
    if (!found?.rows) {
      const listed = await nameOfConnection(this.parts.objects.survey(), name);
      if (listed !== null) return this.connection(listed);
      const silent = answers.filter(({ rows }) => rows === null).map((answer) => answer.nodeName);
      const rest = silent.length === 0 ? '' : `. No answer from ${silent.join(', ')}`;
      throw new AdminRefusal('no-connection', `connection '${name}' does not exist${rest}`);
    }
    const state = connectionStateOf(found.nodeName, found.rows, this.parts.clock.wallMs());
    const alarms = await this.alarms();
    const hasGlobalPrefetch = state.channels.some(({ globalPrefetch }) => globalPrefetch > 0);
    const slow = hasGlobalPrefetch ? await this.parts.objects.survey().slowConsumers() : null;
    const explanation = explainConnection({
      ...state,
      isStuck: slow?.get(state.name)?.condition === 'stuck',
      alarms: alarms.filter((node) => node.nodeName === state.nodeName || state.heldBy?.endsWith(` ${node.nodeName}`)),
    });
    return nameApplications(explanation, this.parts.objects);
  }

  async policy(vhostName: string, name: string): Promise<Explanation> {
    this.vhost(vhostName);
    const { view } = this.parts;
    const key = rowKey(vhostName, name);
    const own = view.get('policies', key);
    const operators = view.get('operatorPolicies', key);
    if (own === null && operators === null) {
      throw new AdminRefusal('no-parameter', `policy '${name}' in vhost '${vhostName}' does not exist`);
    }
    const findings = [];
    for (const [policy, isOperator] of [
      [own, false],
      [operators, true],
    ] as const) {
      if (policy === null) continue;
      const objects = await policyStateOf(policy, isOperator, view, this.parts.policies);
      const definitionProblem = policyProblem(policy, isOperator, this.parts.topology.exchangeTypes.policyKeys);
      findings.push(
        ...explainPolicy({ ...objects, definitionProblem }),
        ...(await warningsOf(policy, isOperator, view)).map(({ code, text }) => warning(code, `${text}.`)),
      );
    }
    return explanationOf(`policy '${name}' in vhost '${vhostName}'`, findings);
  }

  async route(question: RouteQuestion): Promise<Explanation> {
    const { view } = this.parts;
    const { vhost: vhostName, exchange: name, routingKey, headers, queue, user } = question;
    const vhost = this.vhost(vhostName);
    const exchange = exchangeOf(vhost, name);
    const { definition } = exchange;
    const message = messageWith(name, routingKey, headers);
    const routingKeys = [routingKey, ...message.extraRoutingKeys];
    const walk = walkRoute(vhost, exchange, routingKey, message);
    const storing = new Map(storingSteps(walk).map((step) => [step.exchange, step.type]));
    const tasks = storing.size === 0 ? [] : await this.parts.tasks({ vhost: vhostName, skipsGauges: true });
    const closedQueues = await this.closedQueues(vhost, walk.queues);
    const fields = new Map(headersOf(message.bytes, message.propertiesStart, message.propertiesEnd));
    const explanation = explainRoute({
      vhost: vhostName,
      exchange: name,
      routingKey,
      isInternal: definition.isInternal,
      walk,
      nearestHeaderBindings: (reached) => {
        const found = vhost.exchanges.get(reached);
        return found === undefined ? [] : nearestHeaderBindings(found, fields);
      },
      closedQueues,
      ofTasks: tasks
        .filter((task) => storing.get(task.name) === task.kind)
        .flatMap((task) => explainTask(task, this.parts.clock.wallMs())),
      knownKeys: name === '' ? [...vhost.queues.keys().take(KNOWN_KEYS_MAX)] : this.keysOf(definition),
      near: nearBinding(exchange, routingKey),
      expected:
        queue === null
          ? null
          : { queue, exists: vhost.queues.has(queue), bindings: this.bindingsTo(vhost, queue, fields) },
      publisher: user === null ? null : publisherOf(view, user, question, routingKeys, exchange.hasTopicPermissions),
    });
    const findings = explanation.findings.map((found) => withClientAdvice(found, name === this.parts.mqttExchange()));
    return {
      ...explanation,
      findings,
      closedQueues,
      deadLetters: walkDeadLetters(vhost, walk.queues, question, messageWith),
    };
  }

  private async closedQueues(vhost: Vhost, names: readonly string[]): Promise<readonly ClosedQueue[]> {
    const queues = names.flatMap((name) => vhost.queues.get(name)?.queue ?? []);
    const definitions = queues.map(({ definition }) => definition);
    const rows = await this.parts.objects.survey().queues(definitions, ['state', 'condition']);
    return queues.flatMap(({ definition: { name }, settings: { overflow, maxLength } }, i): ClosedQueue | [] => {
      if (rows[i]!['state'] === 'down') return { name, state: 'down' };
      const isFull = rows[i]!['condition'] === 'full' || maxLength === 0;
      return isFull && overflow !== 'drop-head' ? { name, state: 'full' } : [];
    });
  }

  private keysOf({ vhost, name }: ExchangeDefinition): readonly string[] {
    const keys = new Set<string>();
    for (const { routingKey } of this.parts.view.bindingsFrom(vhost, name)) {
      if (keys.add(routingKey).size === KNOWN_KEYS_MAX) break;
    }
    return [...keys];
  }

  private bindingsTo(vhost: Vhost, queue: string, headers: Headers): readonly ExpectedBinding[] {
    const bindings = [...this.parts.view.bindingsTo(vhost.name, 'queue', queue)];
    return bindings.map(({ source, routingKey, arguments: table }) => ({
      exchange: source,
      exchangeType: vhost.exchanges.get(source)?.definition.type ?? '',
      routingKey,
      headerMisses: headerMisses(table, headers),
    }));
  }

  private async alarms(): Promise<readonly NodeAlarmState[]> {
    const { members } = await this.parts.cluster.status();
    return members.map(({ name, report }) => ({ nodeName: name, alarms: report?.alarms ?? [] }));
  }

  private vhost(name: string): Vhost {
    const vhost = this.parts.topology.vhosts.get(name);
    if (vhost === undefined) throw noVhost(name);
    return vhost;
  }
}

function exchangeOf(vhost: Vhost, name: string): Exchange {
  const exchange = vhost.exchanges.get(name);
  if (exchange !== undefined) return exchange;
  throw new AdminRefusal('no-exchange', `${resourceText('exchange', name, vhost.name)} does not exist`);
}

/** Returns a message that has only headers, checked as if a client had published it. @throws AdminRefusal invalid */
export function messageWith(exchange: string, routingKey: string, headers: Readonly<Record<string, unknown>>): Message {
  if (Buffer.byteLength(routingKey) > 255) throw new AdminRefusal('invalid', 'routing key: expected at most 255 bytes');
  try {
    const properties = encodeProperties({ headers: fieldTable(headers) });
    return new MessageValidator('', []).admitParts(new Address(exchange, routingKey), properties, Buffer.alloc(0));
  } catch (error) {
    if (!(error instanceof RangeError || error instanceof AmqpError || error instanceof Refusal)) throw error;
    throw new AdminRefusal('invalid', `headers: ${error.message}`);
  }
}
