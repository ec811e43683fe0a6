/**
 * Operations on logins: checking the password of an administrator, the counters of login attempts, and revoking a login
 * on all nodes.
 *
 * Other nodes are asked with the report `{about: 'logins', action, user}`.
 */
import type { MetadataClient } from '../../../cluster/metadata-client.ts';
import type { RefusedLogin } from '../../access/access.ts';
import type { AttemptReport } from '../../access/login-attempts.ts';
import type { LoginServer } from '../../access/login-servers.ts';
import type { OpenAccess } from '../../access/open-access.ts';
import { isLoginOf, isStoredNameOf, sessionIdsOf } from '../../access/user-names.ts';
import { AdminRefusal } from '../../base/admin-refusal.ts';
import type { BrokerConnectionRegistry } from '../../broker/sessions/connection-registry.ts';
import { propose } from '../metadata-proposer.ts';
import { remainingSessions } from '../mqtt-sessions.ts';
import type { PeerQuestions, Report } from '../peers/peer-questions.ts';

export interface Revocation {
  readonly closedConnections: number;
  /** False if there is no internal user of this name. */
  readonly isPasswordRemoved: boolean;
  readonly pausedParameters: number;
  /** Names of the nodes that did not answer. Connections on them stay open. */
  readonly silentNodes: readonly string[];
  /** Sentences about the MQTT sessions that remain. */
  readonly warnings: readonly string[];
}

export interface LoginParts {
  readonly nodeId: string;
  readonly metadata: MetadataClient;
  readonly access: OpenAccess;
  readonly connections: Pick<BrokerConnectionRegistry, 'all' | 'closeAll'>;
  /** Null if this node is not part of a cluster. */
  readonly questions: PeerQuestions | null;
}

export class LoginOperations {
  private readonly parts: LoginParts;

  constructor(parts: LoginParts) {
    this.parts = parts;
    parts.questions?.serveAbout('logins', async (question) => JSON.stringify(await this.answer(question)));
  }

  /** Checks a login to the admin service. Returns null if the user is an administrator. */
  async refuse(name: string, password: string, peerAddress: string): Promise<RefusedLogin | null> {
    const result = await this.parts.access.forProtocol('grpc').authenticate(name, password, peerAddress);
    if (result.type === 'refused') return result;
    if (result.tags.includes('administrator')) return null;
    return { type: 'refused', reason: `user '${result.user}' is no administrator` };
  }

  /** Returns the servers that the backends of this node use. */
  servers(): readonly Pick<LoginServer, 'name' | 'isUp'>[] {
    return this.parts.access.servers.list();
  }

  /** Returns the counters of this node. */
  attempts(): AttemptReport {
    return this.parts.access.attempts.report();
  }

  /** @throws AdminRefusal no-node, unavailable */
  async attemptsOf(nodeName: string): Promise<AttemptReport> {
    const { byProtocol, bySource } = await this.askByName(nodeName, { action: 'attempts' });
    return {
      byProtocol: Array.isArray(byProtocol) ? byProtocol : [],
      bySource: Array.isArray(bySource) ? bySource : [],
    };
  }

  /** @throws AdminRefusal no-node, unavailable */
  async resetAttempts(nodeName: string): Promise<void> {
    await this.askByName(nodeName, { action: 'reset' });
  }

  /** Applies to this node, until it restarts. */
  trackSources(isEnabled: boolean): void {
    this.parts.access.attempts.isTrackingSources = isEnabled;
  }

  /** Applies to this node. */
  clearCache(): void {
    this.parts.access.clearCache();
  }

  /** Removes the password of an internal user, drops cached logins, and ends everything that acts as the user. */
  async revoke(user: string): Promise<Revocation> {
    const { metadata } = this.parts;
    const reply = await propose(metadata, { type: 'change-user', name: user, changes: { passwordHash: '' } });
    const ids = sessionIdsOf(metadata.view, user);
    if (ids.length > 0) await propose(metadata, { type: 'end-sessions', ids });
    const pausedParameters = await this.pauseParameters(user);
    const nodes = [...metadata.view.rows('nodes')];
    const answers = await Promise.all(nodes.map(({ nodeId }) => this.ask(nodeId, { action: 'revoke', user })));
    return {
      closedConnections: answers.reduce((sum, answer) => sum + Number(answer?.['closed'] ?? 0), 0),
      isPasswordRemoved: reply.type !== 'not-found',
      pausedParameters,
      silentNodes: nodes.filter((_, index) => answers[index] === null).map(({ name }) => name),
      warnings: await remainingSessions(metadata.view, user),
    };
  }

  /** Removes the author of the user's parameters, which pauses them until they are set again. @returns their number */
  private async pauseParameters(name: string): Promise<number> {
    const { metadata } = this.parts;
    const own = [...metadata.view.rows('parameters')].flatMap(({ user, backend, ...parameter }) =>
      user && isStoredNameOf(metadata.view, name, user, backend) ? parameter : [],
    );
    await Promise.all(own.map((parameter) => propose(metadata, { type: 'put-parameter', parameter })));
    return own.length;
  }

  /** Answers a question of this or another node. Returns null for an action of a later release. */
  async answer({ action, user }: Report): Promise<Report | null> {
    if (action === 'attempts') return { ...this.attempts() };
    if (action === 'revoke') return { closed: await this.revokeHere(String(user)) };
    if (action !== 'reset') return null;
    this.parts.access.attempts.reset();
    return {};
  }

  private async revokeHere(user: string): Promise<number> {
    const { metadata, access, connections } = this.parts;
    // Wait until this node has applied the removal of the password, because clients reconnect immediately. If that
    // fails, close the connections anyway.
    await metadata.catchUp()?.catch(() => {});
    await access.revoke(user);
    const own = [...connections.all()].filter(({ identity }) => isLoginOf(user, identity));
    await new Promise<void>((resolve) => connections.closeAll(own, `the login of user '${user}' was revoked`, resolve));
    return own.length;
  }

  private async askByName(nodeName: string, question: Report): Promise<Report> {
    const node = [...this.parts.metadata.view.rows('nodes')].find(({ name }) => name === nodeName);
    if (node === undefined) throw new AdminRefusal('no-node', `node ${nodeName} is not a member of the cluster`);
    const answer = await this.ask(node.nodeId, question);
    if (answer === null) throw new AdminRefusal('unavailable', `node ${nodeName} did not answer`);
    return answer;
  }

  private async ask(nodeId: string, question: Report): Promise<Report | null> {
    if (nodeId === this.parts.nodeId) return this.answer(question);
    return this.parts.questions?.ask(nodeId, { about: 'logins', ...question }) ?? null;
  }
}

/** Returns counters with the field names of RabbitMQ's API and command line. */
export function attemptRows(report: AttemptReport, by: 'protocol' | 'source'): Record<string, string | number>[] {
  const counts = ({ protocol, succeeded, failed }: AttemptReport['byProtocol'][number]) => ({
    protocol,
    auth_attempts: succeeded + failed,
    auth_attempts_failed: failed,
    auth_attempts_succeeded: succeeded,
  });
  if (by === 'protocol') return report.byProtocol.map(counts);
  return report.bySource.map((row) => ({ remote_address: row.address, username: row.user, ...counts(row) }));
}
