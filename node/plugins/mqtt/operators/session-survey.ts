/**
 * Finds MQTT sessions in the whole cluster, for one request. Connected clients come from their nodes, and the other
 * sessions from their records. If a node does not answer, the records stand in for its clients.
 */
import { type MqttSessionRecord, rowKey } from '../../../../cluster/metadata/definitions.ts';
import { queuesOfSession, type SessionId, userOfSession } from '../../../admin/mqtt-sessions.ts';
import type { ClusterSurvey } from '../../../admin/objects/cluster-survey.ts';
import { noVhost } from '../../../base/admin-refusal.ts';
import { Slices } from '../../../base/slices.ts';
import type { ServedNode } from '../../../plugin-host/built-in.ts';
import { CLIENTS_SUBJECT } from '../interfaces/operators.ts';
import { lifetimeMs } from '../session/records.ts';
import { type Subscription, storedSubscriptions } from '../session/subscription.ts';
import { mqttSettings } from '../settings.ts';
import type { Answers, ConnectedClient, LocalClients, Questions } from './local-clients.ts';
import { compareIds, firstOf, matchesId, type Selection } from './selection.ts';

export interface FoundSession extends SessionId {
  /** Null if the client is offline, or its node did not answer. */
  readonly client: ConnectedClient | null;
  readonly record: MqttSessionRecord | null;
}

export interface Found {
  /** The number of sessions in the selected vhosts, and of those that meet all criteria. */
  readonly total: number;
  readonly count: number;
  readonly sessions: readonly FoundSession[];
}

/** A session in a list. Times are in Unix time, and null stands for none or unknown. */
export type SessionRow = {
  readonly vhost: string;
  readonly client_id: string;
  readonly user: string | null;
  /** `unknown`: the client was connected to a node that does not answer. */
  readonly state: 'connected' | 'offline' | 'unknown';
  readonly node: string | null;
  readonly connection: string | null;
  readonly connected_at: number | null;
  readonly offline_since: number | null;
  readonly expires_at: number | null;
  readonly subscriptions: number;
  /** Without those of shared subscriptions. */
  readonly messages: number | null;
  readonly will: boolean;
};

export class SessionSurvey {
  readonly node: ServedNode;
  /** Its `silentNodes` include the nodes that have not answered here. */
  readonly cluster: ClusterSurvey;
  private readonly local: LocalClients;

  constructor(node: ServedNode, local: LocalClients) {
    this.node = node;
    this.local = local;
    this.cluster = node.operations.objects.survey();
  }

  /**
   * Returns the first sessions of a selection, in the order of their ids.
   * @param skipped leaves out this many of them, which belong to earlier pages
   * @throws AdminRefusal no-vhost
   */
  async find(selection: Selection, countMax = Infinity, skipped = 0): Promise<Found> {
    const { view } = this.node.metadata;
    for (const vhost of selection.vhosts) if (view.get('vhosts', vhost) === null) throw noVhost(vhost);
    const nodeIds = [...view.rows('nodes')].map(({ nodeId }) => nodeId);
    const answers = await Promise.all(nodeIds.map((nodeId) => this.clientsOf(nodeId, selection, countMax)));
    const stored = await this.recordsOf(selection, new Set(nodeIds.filter((_, i) => answers[i] !== null)));
    const lists = answers.filter((answer) => answer !== null);
    const first = await firstOf([...lists.flatMap(({ clients }) => clients), ...stored.records], countMax);
    // A client that has just connected can still have an offline record. The sort has put that second.
    const unique = first.filter((found, i) => i === 0 || compareIds(first[i - 1]!, found) !== 0);
    const repeated = first.length - unique.length;
    const sessions: FoundSession[] = [];
    for await (const batch of new Slices().batches(unique.slice(skipped))) {
      for (const found of batch) {
        const { vhost, clientId } = found;
        if ('owner' in found) sessions.push({ vhost, clientId, client: null, record: found });
        else
          sessions.push({ vhost, clientId, client: found, record: view.get('mqttSessions', rowKey(vhost, clientId)) });
      }
    }
    return {
      total: lists.reduce((sum, { total }) => sum + total, stored.total - repeated),
      count: lists.reduce((sum, { count }) => sum + count, stored.records.length - repeated),
      sessions,
    };
  }

  /** Describes the sessions, and asks the leaders of their queues for the messages. */
  async *rowsOf(sessions: readonly FoundSession[]): AsyncGenerator<SessionRow> {
    const { view } = this.node.metadata;
    for await (const batch of new Slices().batches(sessions)) {
      const queues = batch.map((session) => queuesOfSession(view, session));
      const counts = [...(await this.cluster.queues(queues.flat(), ['messages']))];
      for (const [i, session] of batch.entries()) {
        const own = counts.splice(0, queues[i]!.length).map(({ messages }) => messages);
        const isKnown = own.every((messages) => typeof messages === 'number');
        yield this.rowOf(session, isKnown ? own.reduce((sum, messages) => sum + messages, 0) : null);
      }
    }
  }

  subscriptionsOf(id: SessionId): Generator<Subscription> {
    const { metadata, config } = this.node;
    return storedSubscriptions({ metadata, exchange: config.values.sessionExchange }, id);
  }

  /** Returns the time for which a session outlasts its connection, or Infinity. */
  lifetimeMsOf(record: MqttSessionRecord | null): number {
    const expirySecondsMax = this.node.config.read(mqttSettings).sessionExpirySecondsMax;
    return record === null ? 0 : lifetimeMs({ expirySecondsMax }, record);
  }

  /** Returns null if the node does not answer, as one of an earlier release does not. */
  async ask<Action extends keyof Questions>(
    nodeId: string,
    action: Action,
    question: Questions[Action],
  ): Promise<Answers[Action] | null> {
    const { questions, metadata } = this.node;
    const name = metadata.view.get('nodes', nodeId)?.name ?? nodeId;
    if (nodeId === this.node.nodeId) return answer(this.local, action, question);
    if (this.cluster.silentNodes.has(name)) return null;
    const report = (await questions?.ask(nodeId, { about: CLIENTS_SUBJECT, action, question })) ?? null;
    if (report === null) this.cluster.silentNodes.add(name);
    return report as Answers[Action] | null; // the other node has called `answer`
  }

  private async clientsOf(nodeId: string, selection: Selection, countMax: number): Promise<Answers['list'] | null> {
    const clients: ConnectedClient[] = [];
    for (;;) {
      const missing = Math.min(countMax - clients.length, Number.MAX_SAFE_INTEGER);
      const page = await this.ask(nodeId, 'list', { selection, after: clients.at(-1) ?? null, countMax: missing });
      if (page === null) return null;
      clients.push(...page.clients);
      if (page.clients.length === 0 || clients.length >= Math.min(countMax, page.count)) return { ...page, clients };
    }
  }

  /** @param answered the nodes whose connected clients are known */
  private async recordsOf(selection: Selection, answered: ReadonlySet<string>) {
    const { metadata, time } = this.node;
    const { user, state, offlineForMs } = selection;
    const vhosts = new Set(selection.vhosts);
    const leftByMs = time.nowMs() - (offlineForMs ?? -Infinity);
    const records: MqttSessionRecord[] = [];
    let total = 0;
    for await (const batch of new Slices().batches([...metadata.view.rows('mqttSessions')], 1000)) {
      for (const record of batch) {
        const { disconnectedAtMs: leftAtMs } = record;
        if (!vhosts.has(record.vhost) || (leftAtMs === null && answered.has(record.owner.nodeId))) continue;
        total++;
        const isInState = leftAtMs === null ? state === null : state !== 'connected' && leftAtMs <= leftByMs;
        if (isInState && matchesId(selection, record.clientId) && (user === null || this.userOf(record) === user))
          records.push(record);
      }
    }
    return { total, records };
  }

  private userOf(record: MqttSessionRecord): string | null {
    return record.will?.user ?? userOfSession(this.node.metadata.view, record);
  }

  private rowOf(session: FoundSession, messages: number | null): SessionRow {
    const { vhost, clientId, client, record } = session;
    const { metadata, time, clock } = this.node;
    const leftAtMs = client === null ? (record?.disconnectedAtMs ?? null) : null;
    const offlineSince = leftAtMs === null ? null : Math.round(clock.wallMs() + leftAtMs - time.nowMs());
    const expiresAt = (offlineSince ?? Infinity) + this.lifetimeMsOf(record);
    const lastNode = record !== null && leftAtMs === null ? metadata.view.get('nodes', record.owner.nodeId) : null;
    return {
      vhost,
      client_id: clientId,
      user: client?.user ?? (record && this.userOf(record)),
      state: client !== null ? 'connected' : leftAtMs === null ? 'unknown' : 'offline',
      node: client?.node ?? lastNode?.name ?? null,
      connection: client?.connection ?? null,
      connected_at: client?.connectedAtMs ?? null,
      offline_since: offlineSince,
      expires_at: Number.isFinite(expiresAt) ? expiresAt : null,
      subscriptions: this.subscriptionsOf(session).reduce((count) => count + 1, 0),
      messages,
      will: Boolean(record?.will),
    };
  }
}

export function answer<Action extends keyof Questions>(
  local: LocalClients,
  action: Action,
  question: Questions[Action],
): Promise<Answers[Action]> {
  const answerers: { [Name in keyof Questions]: (question: Questions[Name]) => Promise<Answers[Name]> } = local;
  return answerers[action](question);
}
