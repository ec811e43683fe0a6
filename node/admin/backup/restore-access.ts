/**
 * Selects the parts of a backup that grant access or set limits. A cluster that is in use keeps its own, because they may have
 * been withdrawn since the backup. The operator gets a list of the differences instead.
 *
 * The definitions are imported in one batch. So an interrupted restore has either left a new cluster new, or added all users.
 */
import { isDeepStrictEqual } from 'node:util';
import { type ParameterDefinition, rowKey } from '../../../cluster/metadata/definitions.ts';
import { isInternalQueue } from '../../../cluster/metadata/internal-queue.ts';
import type { MetadataView } from '../../../cluster/metadata-client.ts';
import { isObject } from '../../../proto/base/json.ts';
import { names } from '../../base/words.ts';
import { OPERATOR_POLICY, VHOST_LIMITS } from '../parameters/stored-parameters.ts';
import { permissionJson, policyValue, topicPermissionJson } from '../records.ts';
import { namedUserLimits, namedVhostLimits } from '../vhosts/limits.ts';
import { clusterIdOf, type Header, type Row } from './header.ts';

/** Number of differences that are listed, and the length of a value in them. All notes travel in one reply. */
const DIFFERENCES_MAX = 1000;
const VALUE_CHARS_MAX = 300;
/** The names of the global parameters with which plugins admit clients to a vhost. */
const LOGIN_PARAMETER = /vhost/;
/** The keys of a policy that remove messages. */
const DROPPING_KEY = /^(max-length(-bytes)?|max-age|message-ttl|expires|delivery-limit)$/;

export class RestoredAccess {
  private readonly view: MetadataView;
  private readonly header: Header;
  private readonly withAccess: boolean;
  /** True if the cluster keeps its access rules. It is decided once, before the restore adds queues. */
  private readonly isKept: boolean;
  /** The vhosts that have queues. */
  private readonly usedVhosts = new Set<string>();
  private readonly differences: string[] = [];
  private readonly otherNotes: string[] = [];

  /**
   * @param header the selected part of the backup
   * @param withAccess true if the operator asks for the access rules of the backup
   * @param whole the header of the file
   */
  constructor(view: MetadataView, header: Header, withAccess: boolean, whole: Header) {
    this.view = view;
    this.header = header;
    this.withAccess = withAccess;
    for (const queue of view.rows('queues')) if (!isInternalQueue(queue)) this.usedVhosts.add(queue.vhost);
    this.isKept = !withAccess && (this.usedVhosts.size > 0 || isRelated(view, whole));
  }

  /** Returns the definitions that may be imported. Call it once. */
  definitions(): Header['definitions'] {
    const { definitions } = this.header;
    const { vhosts = [], policies = [], parameters = [], global_parameters: globals = [] } = definitions;
    const { permissions = [], topic_permissions: topics = [] } = definitions;
    const users = this.users();
    const saved = new Set(definitions['users']?.map(({ name }) => name));
    const hasUser = ({ user }: Row): boolean => saved.has(user) || this.view.get('users', `${user}`) !== null;
    const missing = new Set(permissions.filter((row) => !hasUser(row)).map(({ user }) => `${user}`));
    if (missing.size > 0)
      this.otherNotes.push(`permissions were left out for users that do not exist: ${names([...missing])}`);
    return {
      ...definitions,
      users,
      permissions: permissions.filter((row) => hasUser(row) && this.takesPermission(row)),
      topic_permissions: topics.filter((row) => hasUser(row) && this.takesTopicPermission(row)),
      vhosts: vhosts.map((row) => this.vhost(row)),
      policies: policies.filter((row) => this.takesPolicy(row)),
      parameters: parameters.filter((row) => this.takesLimit(row)),
      global_parameters: globals.filter((row) => this.takesGlobal(row)),
    };
  }

  /** Returns the parameters of plugins that may be set. A link has credentials, and the permissions of its author. */
  parameters(): readonly ParameterDefinition[] {
    if (!this.isKept) return this.header.parameters;
    const authorOf = ({ user, backend }: ParameterDefinition) => ({ author: user ?? null, backend });
    for (const saved of this.header.parameters) {
      const { component, vhost, name } = saved;
      const present = this.view.get('parameters', rowKey(component, vhost, name));
      const what = `${component} '${name}' in vhost '${vhost}'`;
      if (present !== null && !isDeepStrictEqual(saved.value, present.value))
        this.differences.push(`${what}: another value in the backup`); // it may have a password
      else this.takes(what, authorOf(saved), present && authorOf(present));
    }
    return [];
  }

  notes(): readonly string[] {
    const { differences, otherNotes } = this;
    if (differences.length === 0) return otherNotes;
    const lines = differences.slice(0, DIFFERENCES_MAX);
    if (differences.length > lines.length) lines.push(`and ${differences.length - lines.length} more`);
    const title = 'the cluster is in use, so these were not restored. To restore them, repeat with --with-access:';
    return [...otherNotes, [title, ...lines].join('\n  ')];
  }

  /** Returns whether an item of the backup is restored, and records the difference if not. @param present null if missing */
  private takes(what: string, saved: unknown, present: unknown): boolean {
    if (!this.isKept) return true;
    const text = (value: unknown) => (value === null ? 'none' : JSON.stringify(value).slice(0, VALUE_CHARS_MAX));
    if (!isDeepStrictEqual(saved, present))
      this.differences.push(`${what}: ${text(saved)} in the backup, ${text(present)} here`);
    return false;
  }

  /** Existing users never change, so that the operator of this cluster is not locked out. */
  private users(): readonly Row[] {
    const others: string[] = [];
    const added = (this.header.definitions['users'] ?? []).filter(({ name, password_hash: hash, tags, limits }) => {
      const present = this.view.get('users', `${name}`);
      if (present === null) return this.takes(`user '${name}'`, { tags, limits }, null);
      if (!isDeepStrictEqual([hash, tags, limits], [present.passwordHash, present.tags, namedUserLimits(present)]))
        others.push(present.name);
      return false;
    });
    if (others.length > 0)
      this.otherNotes.push(`existing users keep their passwords, tags and limits: ${names(others, DIFFERENCES_MAX)}`);
    return added;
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

  /** A new cluster gets the missing permissions. Only the operator's request replaces one. */
  private takesPatterns(what: string, saved: Row, present: Row | null): boolean {
    const patterns = ({ configure, write, read }: Row) => ({ configure, write, read });
    return this.takes(what, patterns(saved), present && patterns(present)) && (present === null || this.withAccess);
  }

  /** An existing vhost keeps its limits, and its protection from deletion. */
  private vhost(row: Row): Row {
    const present = this.view.get('vhosts', `${row['name']}`);
    if (present === null || !this.isKept) return row;
    const limits = namedVhostLimits(present);
    const saved = Array.isArray(row['limits']) ? row['limits'].map(({ name, value }) => [name, value]) : [];
    this.takes(`limits of vhost '${present.name}'`, Object.fromEntries(saved), limits);
    const kept = { ...row, limits: Object.entries(limits).map(([name, value]) => ({ name, value })) };
    const { metadata, protected_from_deletion: wasProtected } = row;
    if (present.isProtected !== true || wasProtected !== false || !isObject(metadata)) return kept;
    this.takes(`protection from deletion of vhost '${present.name}'`, false, true);
    return { ...kept, metadata: { ...metadata, protected_from_deletion: true } };
  }

  /** Decides on vhost limits and operator policies. Those of a missing vhost come back with it. */
  private takesLimit({ component, vhost, name, value }: Row): boolean {
    if (this.view.get('vhosts', `${vhost}`) === null) return true;
    if (component !== OPERATOR_POLICY) return component !== VHOST_LIMITS || !this.isKept; // `vhost` lists the difference
    const present = this.view.get('operatorPolicies', rowKey(`${vhost}`, `${name}`));
    return this.takes(`operator policy '${name}' in vhost '${vhost}'`, value, present && policyValue(present));
  }

  /** An earlier policy could remove the messages that have arrived since the backup. */
  private takesPolicy({ vhost, name, pattern, definition, priority, 'apply-to': applyTo }: Row): boolean {
    const present = this.view.get('policies', rowKey(`${vhost}`, `${name}`));
    const drops = isObject(definition) && Object.keys(definition).some((key) => DROPPING_KEY.test(key));
    if (present === null && !(drops && this.usedVhosts.has(`${vhost}`))) return true;
    const saved = { pattern, 'apply-to': applyTo, definition, priority };
    return this.takes(`policy '${name}' in vhost '${vhost}'`, saved, present && policyValue(present));
  }

  private takesGlobal({ name, value }: Row): boolean {
    if (!LOGIN_PARAMETER.test(`${name}`)) return true;
    const present = this.view.get('parameters', rowKey('', '', `${name}`));
    return this.takes(`global parameter '${name}'`, value, present?.value ?? null);
  }
}

/**
 * Returns true if the cluster has made the backup, or has got its users before. It is then in use, even without queues.
 * Hashes are salted, so users who only have the same password do not count.
 */
function isRelated(view: MetadataView, { clusterId, definitions: { users = [] } }: Header): boolean {
  if (clusterId === clusterIdOf(view)) return true;
  return users.some(
    ({ name, password_hash: hash }) => hash !== '' && view.get('users', `${name}`)?.passwordHash === hash,
  );
}
