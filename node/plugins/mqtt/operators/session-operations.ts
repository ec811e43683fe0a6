/** The operations on MQTT sessions, for warrenctl and the HTTP API. They work on every node, for the whole cluster. */
import { rowKey } from '../../../../cluster/metadata/definitions.ts';
import { type Explanation, explanationOf, type Finding } from '../../../admin/explain/finding.ts';
import { queuesOfSession, type SessionId } from '../../../admin/mqtt-sessions.ts';
import type { Report } from '../../../admin/peers/peer-questions.ts';
import { AdminRefusal } from '../../../base/admin-refusal.ts';
import type { ServedNode } from '../../../plugin-host/built-in.ts';
import type { ClientHistory } from '../history.ts';
import { deleteSessions, type Plan } from './deletion.ts';
import { explainClient, type Presence } from './explain-client.ts';
import { LocalClients } from './local-clients.ts';
import { selectionOf } from './selection.ts';
import { answer, type FoundSession, type SessionRow, SessionSurvey } from './session-survey.ts';

export class SessionOperations {
  private readonly node: ServedNode;
  private readonly history: ClientHistory;
  private readonly local: LocalClients;

  constructor(node: ServedNode, history: ClientHistory) {
    this.node = node;
    this.history = history;
    this.local = new LocalClients(node, history);
  }

  survey(): SessionSurvey {
    return new SessionSurvey(this.node, this.local);
  }

  /** See `deleteSessions`. */
  delete(survey: SessionSurvey, plan: Plan, countMax?: number): Promise<readonly SessionRow[]> {
    return deleteSessions(survey, this.history, plan, countMax);
  }

  /** Answers the question of another node with JSON. Returns null for an action of a later release. */
  async answer({ action, question }: Report): Promise<string | null> {
    if (action !== 'list' && action !== 'history' && action !== 'discard') return null;
    return JSON.stringify(await answer(this.local, action, question as never)); // written by `SessionSurvey.ask`
  }

  /**
   * @param seesConnectionsOf gets null if the user of the client is unknown
   * @throws AdminRefusal no-vhost, invalid
   */
  async explain(id: SessionId, seesConnectionsOf = (_user: string | null) => true): Promise<Explanation> {
    const { metadata, time, broker } = this.node;
    const survey = this.survey();
    const nodeIds = [...metadata.view.rows('nodes')].map(({ nodeId }) => nodeId);
    const [{ sessions }, histories] = await Promise.all([
      survey.find(selectionOf([id.vhost], { clientId: id.clientId })),
      Promise.all(nodeIds.map((nodeId) => survey.ask(nodeId, 'history', id))),
    ]);
    const session = sessions[0] ?? { ...id, client: null, record: this.closingRecord(id) };
    const { record } = session;
    const [row] = await Array.fromAsync(survey.rowsOf([session]));
    const queues = queuesOfSession(metadata.view, id);
    const counts = await survey.cluster.queues(queues, ['messages_ready', 'messages_unacknowledged']);
    const presence = this.presenceOf(
      session,
      row!,
      queues.some(({ isDurable }) => isDurable),
    );
    const findings = explainClient({
      presence,
      user: row!.user,
      seesConnectionsOf,
      lifetimeMs: presence.state === 'imported' ? Infinity : survey.lifetimeMsOf(record),
      subscriptions: Array.from(survey.subscriptionsOf(id), ({ filter, qos, binding }) => ({
        filter,
        qos,
        isSuspended: broker.topology.isSuspended(binding),
      })),
      hasLostSubscriptions: record?.hasLostSubscriptions === true,
      queues: queues.map(({ name }, i) => ({
        name,
        ready: numberOrNull(counts[i]!['messages_ready']),
        unacknowledged: numberOrNull(counts[i]!['messages_unacknowledged']),
      })),
      will: record?.will ?? null,
      events: histories.flatMap((history) => history?.events ?? []).sort((a, b) => a.atMs - b.atMs),
      nowMs: time.nowMs(),
      silentNodes: [...survey.cluster.silentNodes],
    });
    const ofQueues = await Promise.all(queues.map(({ vhost, name }) => this.troublesOf(vhost, name)));
    // The web UI identifies a finding by its code.
    const troubles = new Map(ofQueues.flat().map((finding) => [finding.code, finding]));
    return explanationOf(`MQTT client '${id.clientId}' in vhost '${id.vhost}'`, [...findings, ...troubles.values()]);
  }

  /** Returns the record of a client that has just left. Its node no longer lists it, but has not changed the record yet. */
  private closingRecord({ vhost, clientId }: SessionId): FoundSession['record'] {
    const record = this.node.metadata.view.get('mqttSessions', rowKey(vhost, clientId));
    return record && { ...record, disconnectedAtMs: record.disconnectedAtMs ?? this.node.time.nowMs() };
  }

  private presenceOf({ client, record }: FoundSession, row: SessionRow, hasDurableQueue: boolean): Presence {
    const sinceMs = (atMs: number): number => Math.max(0, this.node.clock.wallMs() - atMs);
    if (client !== null) return { ...client, state: 'connected', forMs: sinceMs(client.connectedAtMs) };
    if (record === null) return { state: hasDurableQueue ? 'imported' : 'none' };
    if (row.offline_since === null) return { state: 'unknown', node: row.node ?? '' };
    return { state: 'offline', forMs: sinceMs(row.offline_since) };
  }

  /** Returns the problems and warnings of a queue, such as a length limit that drops messages. */
  private async troublesOf(vhost: string, name: string): Promise<Finding[]> {
    try {
      const { findings } = await (await this.node.operations.explain()).queue(vhost, name, null);
      return findings.filter(({ severity }) => severity !== 'note');
    } catch (error) {
      if (error instanceof AdminRefusal) return []; // the queue has been deleted meanwhile
      throw error;
    }
  }
}

function numberOrNull(value: unknown): number | null {
  return typeof value === 'number' ? value : null;
}
