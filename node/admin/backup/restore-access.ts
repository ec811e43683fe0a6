/**
 * Selects the parts of a backup that grant access, set limits or remove messages. It leaves out those that would undo a
 * decision of the operator, and lists them instead:
 *
 * - a rule that the cluster has had before (restore-history.ts), because it may have been withdrawn since the backup;
 * - another value for a rule of a cluster that has queues;
 * - a policy that could remove newer messages.
 */
import { isDeepStrictEqual } from 'node:util';
import {
  type ParameterDefinition,
  type PolicyDefinition,
  type QueueDefinition,
  rowKey,
} from '../../../cluster/metadata/definitions.ts';
import { isInternalQueue } from '../../../cluster/metadata/internal-queue.ts';
import type { MetadataView } from '../../../cluster/metadata-client.ts';
import { isObject } from '../../../proto/base/json.ts';
import { names, queueNames } from '../../base/words.ts';
import type { NodeParts } from '../node-parts.ts';
import { OPERATOR_POLICY, VHOST_LIMITS } from '../parameters/stored-parameters.ts';
import { permissionJson, policyValue, topicPermissionJson } from '../records.ts';
import { namedUserLimits, namedVhostLimits } from '../vhosts/limits.ts';
import type { Header, Row, SavedQueue } from './header.ts';
import { GLOBAL, type RestoreHistory } from './restore-history.ts';
import { dropsAlike, dropsMessages, forNodes, policyOf, queuesWith } from './saved-policies.ts';

/** Number of differences that are listed, and the length of a value in them. All notes travel in one reply. */
const DIFFERENCES_MAX = 1000;
const VALUE_CHARS_MAX = 300;
/** The names of the global parameters with which plugins admit clients to a vhost. */
const LOGIN_PARAMETER = /vhost/;

type Grant = { readonly user?: unknown; readonly vhost?: unknown };

export interface AccessRequest {
  /** The selected part of the backup, with only the queues that are restored. */
  readonly header: Header;
  readonly history: RestoreHistory;
  /** True if the operator asks for all rules of the backup. */
  readonly withAccess: boolean;
  /** Resolves with true if the queue has messages, or cannot be counted. */
  mayHaveMessages(queue: QueueDefinition): Promise<boolean>;
}

export class RestoredAccess {
  /** One line for each vhost that is left without permissions, and for each policy that its saved queues lack. */
  readonly problems: string[] = [];
  readonly vhostsWithoutPermissions = new Set<string>();
  private readonly parts: NodeParts;
  private readonly view: MetadataView;
  private readonly request: AccessRequest;
  /** The vhosts that have queues before the restore. */
  private readonly usedVhosts: ReadonlySet<string>;
  /** The queues that the backup lacks. The others have no newer messages, or the restore would have been refused. */
  private readonly otherQueues: readonly QueueDefinition[];
  private readonly vhostsWithOwnLimits = new Set<unknown>();
  private readonly differences: string[] = [];
  private readonly otherNotes: string[] = [];

  constructor(parts: NodeParts, request: AccessRequest) {
    this.parts = parts;
    this.view = parts.metadata.view;
    this.request = request;
    const queues = [...this.view.rows('queues')].filter((queue) => !isInternalQueue(queue));
    const saved = new Set(request.header.queues.map(({ vhost, name }) => rowKey(vhost, name)));
    this.usedVhosts = new Set(queues.map(({ vhost }) => vhost));
    this.otherQueues = queues.filter(({ vhost, name }) => !saved.has(rowKey(vhost, name)));
  }

  /** Returns the definitions that may be imported. Call it once. */
  async definitions(): Promise<Header['definitions']> {
    const { definitions } = this.request.header;
    const { vhosts = [], global_parameters: globals = [] } = definitions;
    const users = this.users();
    return {
      ...definitions,
      users,
      ...this.permissions(users),
      vhosts: vhosts.map((row) => this.vhost(row)),
      policies: await this.policies(),
      parameters: await this.limits(),
      global_parameters: globals.filter((row) => this.takesGlobal(row)),
    };
  }

  /** Returns the parameters of plugins that may be set. A link has credentials, and the permissions of its author. */
  parameters(): readonly ParameterDefinition[] {
    const { header, history, withAccess } = this.request;
    const authorOf = ({ user, backend }: ParameterDefinition) => ({ author: user ?? null, backend });
    return header.parameters.filter((saved) => {
      const { component, vhost, name, user } = saved;
      const present = this.view.get('parameters', rowKey(component, vhost, name));
      // The login of the author may have been revoked, and a deleted vhost has no paused link that would show this.
      const mayBeRevoked = Boolean(user) && !history.isNew(GLOBAL) && !this.view.get('users', `${user}`)?.passwordHash;
      if (withAccess || (this.maySet(vhost, present) && !mayBeRevoked)) return true;
      const what = `${component} '${name}' in vhost '${vhost}'`;
      if (present !== null && !isDeepStrictEqual(saved.value, present.value))
        this.differences.push(`${what}: another value in the backup`); // it may have a password
      else this.leaveOut(what, authorOf(saved), present && authorOf(present));
      return false;
    });
  }

  notes(): readonly string[] {
    const { differences, otherNotes } = this;
    if (differences.length === 0) return otherNotes;
    const lines = differences.slice(0, DIFFERENCES_MAX);
    if (differences.length > lines.length) lines.push(`and ${differences.length - lines.length} more`);
    const title = 'the cluster is in use, so these were not restored. To restore them, repeat with --with-access:';
    return [...otherNotes, [title, ...lines].join('\n  ')];
  }

  /** @param present the value of the rule in this cluster, or null */
  private maySet(scope: string, present: unknown): boolean {
    const { history, withAccess } = this.request;
    return withAccess || (history.isNew(scope) && (present === null || this.usedVhosts.size === 0));
  }

  /** Returns whether a rule of the backup is restored, and records the difference if not. */
  private takes(scope: string, what: string, saved: unknown, present: unknown): boolean {
    if (this.maySet(scope, present)) return true;
    this.leaveOut(what, saved, present);
    return false;
  }

  private leaveOut(what: string, saved: unknown, present: unknown): void {
    if (!isDeepStrictEqual(saved, present))
      this.differences.push(`${what}: ${textOf(saved)} in the backup, ${textOf(present)} here`);
  }

  /** Existing users never change, so that the operator of this cluster is not locked out. */
  private users(): readonly Row[] {
    const { header, withAccess } = this.request;
    const others: string[] = [];
    const added = (header.definitions['users'] ?? []).filter(({ name, password_hash: hash, tags, limits }) => {
      const present = this.view.get('users', `${name}`);
      if (present === null) return this.takes(GLOBAL, `user '${name}'`, { tags, limits }, null);
      if (!isDeepStrictEqual([hash, tags, limits], [present.passwordHash, present.tags, namedUserLimits(present)]))
        others.push(present.name);
      return false;
    });
    if (others.length > 0)
      this.otherNotes.push(`existing users keep their passwords, tags and limits: ${names(others, DIFFERENCES_MAX)}`);
    const addedNames = added.map(({ name }) => `${name}`);
    if (added.length > 0 && this.usedVhosts.size > 0 && !withAccess)
      this.otherNotes.push(`a cluster that already has queues gets these users: ${names(addedNames, DIFFERENCES_MAX)}`);
    return added;
  }

  private permissions(addedUsers: readonly Row[]): Header['definitions'] {
    const { users = [], permissions = [], topic_permissions: topics = [] } = this.request.header.definitions;
    const existsOrIsIn = (rows: readonly Row[]) => {
      const listed = new Set(rows.map(({ name }) => name));
      return ({ user }: Row): boolean => listed.has(user) || this.view.get('users', `${user}`) !== null;
    };
    const [isKnown, willExist] = [existsOrIsIn(users), existsOrIsIn(addedUsers)];
    const missing = new Set(permissions.filter((row) => !isKnown(row)).map(({ user }) => `${user}`));
    if (missing.size > 0)
      this.otherNotes.push(`permissions were left out for users that do not exist: ${names([...missing])}`);
    const taken = permissions.filter((row) => isKnown(row) && this.takesPermission(row) && willExist(row));
    this.findClosedVhosts(permissions, [...taken, ...this.view.rows('permissions')], users);
    return {
      permissions: taken,
      topic_permissions: topics.filter((row) => isKnown(row) && this.takesTopicPermission(row) && willExist(row)),
    };
  }

  /**
   * An administrator gets a permission by creating a vhost. If that vhost is still empty, such a permission does not
   * stand for those of the applications.
   */
  private findClosedVhosts(saved: readonly Row[], granted: readonly Grant[], savedUsers: readonly Row[]): void {
    const tagsOf = new Map([...savedUsers, ...this.view.rows('users')].map(({ name, tags }) => [name, `${tags}`]));
    const isOfAdministrator = ({ user }: Grant) => tagsOf.get(`${user}`)?.split(',').includes('administrator');
    const vhostsOf = (rows: readonly Grant[]) => new Set(rows.map(({ vhost }) => vhost));
    const [open, openToOthers] = [vhostsOf(granted), vhostsOf(granted.filter((row) => !isOfAdministrator(row)))];
    const { view } = this;
    const used = vhostsOf([...view.rows('policies'), ...view.rows('topicPermissions'), ...view.rows('parameters')]);
    for (const vhost of this.usedVhosts) used.add(vhost);
    for (const row of saved) {
      const vhost = `${row['vhost']}`;
      const needsApplication = !isOfAdministrator(row) && !used.has(vhost);
      const isOpen = needsApplication ? openToOthers.has(vhost) : open.has(vhost);
      if (!isOpen) this.vhostsWithoutPermissions.add(vhost);
    }
    for (const vhost of this.vhostsWithoutPermissions) {
      const admitted = open.has(vhost) ? 'only administrators' : 'none of its users';
      this.problems.push(`left out: all permissions of vhost '${vhost}', so it admits ${admitted}`);
    }
  }

  private takesPermission(row: Row): boolean {
    const { user, vhost } = row;
    const present = this.view.get('permissions', rowKey(`${user}`, `${vhost}`));
    return this.takesPatterns(`permission of '${user}' in vhost '${vhost}'`, row, present && permissionJson(present));
  }

  private takesTopicPermission(row: Row): boolean {
    const { user, vhost, exchange } = row;
    const present = this.view.get('topicPermissions', rowKey(`${user}`, `${vhost}`, `${exchange}`));
    const what = `topic permission of '${user}' for '${exchange}' in vhost '${vhost}'`;
    return this.takesPatterns(what, row, present && topicPermissionJson(present));
  }

  /** Only the operator's request replaces a permission. */
  private takesPatterns(what: string, saved: Row, present: Row | null): boolean {
    const patterns = ({ configure, write, read }: Row) => ({ configure, write, read });
    const isTaken = this.takes(`${saved['vhost']}`, what, patterns(saved), present && patterns(present));
    return isTaken && (present === null || this.request.withAccess);
  }

  /** Decides on the limits of an existing vhost, and on its protection from deletion. */
  private vhost(row: Row): Row {
    const present = this.view.get('vhosts', `${row['name']}`);
    if (present === null) return row;
    const { name } = present;
    const limits = namedVhostLimits(present);
    const saved = Array.isArray(row['limits']) ? row['limits'].map(({ name, value }) => [name, value]) : [];
    let chosen = row;
    if (!this.maySet(name, Object.keys(limits).length === 0 ? null : limits)) {
      this.leaveOut(`limits of vhost '${name}'`, Object.fromEntries(saved), limits);
      this.vhostsWithOwnLimits.add(name);
      chosen = { ...row, limits: Object.entries(limits).map(([name, value]) => ({ name, value })) };
    }
    const { metadata, protected_from_deletion: wasProtected } = row;
    if (present.isProtected !== true || wasProtected !== false || !isObject(metadata)) return chosen;
    if (this.takes(name, `protection from deletion of vhost '${name}'`, false, true)) return chosen;
    return { ...chosen, metadata: { ...metadata, protected_from_deletion: true } };
  }

  /** Decides on vhost limits and operator policies. Call it after `vhost`. */
  private async limits(): Promise<readonly Row[]> {
    const taken: Row[] = [];
    for (const row of this.request.header.definitions['parameters'] ?? []) {
      const isTaken =
        row['component'] === OPERATOR_POLICY
          ? await this.takesOperatorPolicy(row)
          : row['component'] !== VHOST_LIMITS || !this.vhostsWithOwnLimits.has(row['vhost']);
      if (isTaken) taken.push(row);
    }
    return taken;
  }

  private async takesOperatorPolicy({ vhost, name, value }: Row): Promise<boolean> {
    const saved = policyOf({ ...(isObject(value) && value), vhost, name });
    const present = this.view.get('operatorPolicies', rowKey(saved.vhost, saved.name));
    if (this.maySet(saved.vhost, present) && !(await this.endangersMessages(saved, 'operatorPolicy'))) return true;
    this.leaveOut(`operator policy '${name}' in vhost '${vhost}'`, value, present && policyValue(present));
    return false;
  }

  private async policies(): Promise<readonly Row[]> {
    const { definitions, queues } = this.request.header;
    const nodes = new Set<unknown>(Array.from(this.view.rows('nodes'), ({ name }) => name));
    const all = (definitions['policies'] ?? []).map(policyOf);
    const taken: Row[] = [];
    for (const given of definitions['policies'] ?? []) {
      const row = forNodes(given, nodes);
      const saved = policyOf(row);
      const what = `policy '${saved.name}' in vhost '${saved.vhost}'`;
      const present = this.view.get('policies', rowKey(saved.vhost, saved.name));
      const [savedValue, presentValue] = [policyValue(saved), present && policyValue(present)];
      if (isDeepStrictEqual(savedValue, presentValue)) continue;
      if (await this.keepsPolicy(saved, present)) {
        this.leaveOut(what, savedValue, presentValue);
        this.reportLacking(what, queuesWith(saved, all, queues));
        continue;
      }
      taken.push(row);
      if (present !== null) this.otherNotes.push(`the saved ${what} replaces ${textOf(presentValue)}`);
      if (row !== given)
        this.otherNotes.push(`${what} names other nodes, and asks for any ${saved.definition['ha-params']} instead`);
    }
    return taken;
  }

  /** A limit that the operator has changed since the backup also protects the messages that have not arrived yet. */
  private async keepsPolicy(saved: PolicyDefinition, present: PolicyDefinition | null): Promise<boolean> {
    const { history, withAccess } = this.request;
    if (!withAccess && present !== null && !history.isNew(saved.vhost) && !dropsAlike(saved, present)) return true;
    return this.endangersMessages(saved, 'policy');
  }

  private reportLacking(policy: string, queues: readonly SavedQueue[]): void {
    if (queues.length === 0) return;
    this.problems.push(`left out: ${policy}, which could remove newer messages. It applied to ${queueNames(queues)}`);
  }

  private async endangersMessages(saved: PolicyDefinition, kind: 'policy' | 'operatorPolicy'): Promise<boolean> {
    if (this.request.withAccess || !dropsMessages(saved)) return false;
    for (const queue of queuesWith(saved, [saved], this.otherQueues)) {
      if (dropsAlike(saved, this.parts.policies.namesOfQueue(queue)[kind])) continue;
      if (await this.request.mayHaveMessages(queue)) return true;
    }
    return false;
  }

  private takesGlobal({ name, value }: Row): boolean {
    if (!LOGIN_PARAMETER.test(`${name}`)) return true;
    const present = this.view.get('parameters', rowKey('', '', `${name}`));
    return this.takes(GLOBAL, `global parameter '${name}'`, value, present?.value ?? null);
  }
}

function textOf(value: unknown): string {
  return value === null ? 'none' : JSON.stringify(value).slice(0, VALUE_CHARS_MAX);
}
