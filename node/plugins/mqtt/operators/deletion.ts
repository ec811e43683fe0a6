/**
 * Deletes MQTT sessions with their queues, wills and subscriptions. A session that was selected as offline is kept if
 * its client has returned meanwhile, because the command names the version of its record.
 */
import { SESSION_QUEUE_KINDS, sessionQueueName } from '../../../../cluster/metadata/mqtt/apply-session.ts';
import type { ActingUser } from '../../../admin/actor.ts';
import { AdminRefusal } from '../../../base/admin-refusal.ts';
import { Slices } from '../../../base/slices.ts';
import { count } from '../../../base/words.ts';
import type { ClientHistory } from '../history.ts';
import { endRecord } from '../session/records.ts';
import { inMessages } from './local-clients.ts';
import { checkNarrowed, type Selection } from './selection.ts';
import type { FoundSession, SessionRow, SessionSurvey } from './session-survey.ts';

/** Sessions that are deleted at the same time, so that they share commits, and other changes get a turn in between. */
const DELETED_AT_ONCE = 128;

export interface Plan {
  readonly sessions: readonly FoundSession[];
  /** One for each session. */
  readonly rows: readonly SessionRow[];
}

export type Loss = {
  readonly sessions: number;
  readonly connected: number;
  readonly messages: number;
  /** The sessions whose messages could not be counted. */
  readonly uncounted: number;
};

/** Finds the sessions, and checks that the user may delete all their queues. @throws AdminRefusal, Refusal */
export async function planDeletion(
  survey: SessionSurvey,
  selection: Selection,
  user: ActingUser | null,
): Promise<Plan> {
  checkNarrowed(selection);
  const { sessions } = await survey.find(selection);
  const slices = new Slices();
  for (const { vhost, clientId } of user === null ? [] : sessions) {
    const changes = survey.node.operations.changes({ user, vhost });
    for (const kind of SESSION_QUEUE_KINDS)
      await changes.checkPermission('configure', 'queue', sessionQueueName(clientId, kind));
    await slices.pause();
  }
  return { sessions, rows: await Array.fromAsync(survey.rowsOf(sessions)) };
}

export function lossOf(rows: readonly SessionRow[]): Loss {
  return {
    sessions: rows.length,
    connected: rows.filter(({ state }) => state === 'connected').length,
    messages: rows.reduce((sum, { messages }) => sum + (messages ?? 0), 0),
    uncounted: rows.filter(({ messages }) => messages === null).length,
  };
}

/**
 * @param countMax nothing is deleted if the plan has more sessions
 * @returns the rows of the deleted sessions
 * @throws AdminRefusal changed, Refusal unavailable
 */
export async function deleteSessions(
  survey: SessionSurvey,
  history: ClientHistory,
  { sessions, rows }: Plan,
  countMax = Infinity,
): Promise<readonly SessionRow[]> {
  if (sessions.length > countMax)
    throw new AdminRefusal(
      'changed',
      `the selection has ${count(sessions.length, 'session')}, expected at most ${countMax}`,
    );
  const deleted = new Set<FoundSession>();
  const end = async (session: FoundSession): Promise<void> => {
    if (!(await endRecord(survey.node, session.record!))) return;
    deleted.add(session);
    history.add(session.vhost, session.clientId, 'session-ended', 'an operator deleted it');
  };
  const discard = async (nodeId: string, part: readonly FoundSession[]): Promise<void> => {
    const ids = part.map(({ vhost, clientId }) => ({ vhost, clientId }));
    const { discarded = [] } = (await survey.ask(nodeId, 'discard', { ids })) ?? {};
    for (const session of part) {
      if (discarded.some((id) => id.vhost === session.vhost && id.clientId === session.clientId)) deleted.add(session);
    }
  };
  const byNode = Map.groupBy(sessions, ({ client }) => client?.node ?? null);
  for (const part of inMessages(byNode.get(null) ?? [], DELETED_AT_ONCE)) await Promise.all(part.map(end));
  for (const { nodeId, name } of [...survey.node.metadata.view.rows('nodes')]) {
    for (const part of inMessages(byNode.get(name) ?? [], DELETED_AT_ONCE)) await discard(nodeId, part);
  }
  return rows.filter((_, i) => deleted.has(sessions[i]!));
}
