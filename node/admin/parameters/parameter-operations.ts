/**
 * Runtime parameters: named JSON values of a component in a virtual host, or of the whole cluster.
 *
 * Only parameters of a component that the core or a running plugin implements can be set. Imported definitions may contain
 * others. Those have no effect, but can be listed and deleted.
 */

import { type ParameterDefinition, rowKey } from '../../../cluster/metadata/definitions.ts';
import { CLUSTER_KEY } from '../../../cluster/metadata/keys.ts';
import type { PolicyKeys } from '../../../cluster/metadata/policy-rules.ts';
import { behaviourProblem } from '../../../cluster/metadata/quorum-behaviour.ts';
import type { MetadataClient } from '../../../cluster/metadata-client.ts';
import type { OpenAccess } from '../../access/open-access.ts';
import { AdminRefusal, noVhost } from '../../base/admin-refusal.ts';
import { isAdministrator } from '../actor.ts';
import { propose } from '../metadata-proposer.ts';
import { parseOperatorJson } from '../operator-json.ts';
import { PolicyOperations, policyFromJson, validationFailed } from '../vhosts/policy-operations.ts';
import { VhostOperations } from '../vhosts/vhost-operations.ts';
import {
  CLUSTER_ID,
  CLUSTER_NAME,
  type GlobalParameter,
  globalParameters,
  hasHiddenCredentials,
  isReadByBroker,
  LIMITS,
  LINK_QUEUE,
  LINK_STATE,
  OPERATOR_POLICY,
  type Parameter,
  type ParameterKey,
  VHOST_LIMITS,
  vhostParameters,
  withoutCredentials,
  withStoredCredentials,
} from './stored-parameters.ts';

/** The cluster name is sent to every client in the first frame, which may have only 4096 bytes. */
const CLUSTER_NAME_BYTES_MAX = 255;
/**
 * Maximum nesting depth of a value. It leaves room for the enclosing levels in a definitions file, so that an export
 * can be imported.
 */
const VALUE_DEPTH_MAX = 32;

/** Returns whether the component restricts the users of a virtual host. These users may not change its parameters. */
export function isOperatorComponent(component: string): boolean {
  return component === OPERATOR_POLICY || component === VHOST_LIMITS;
}

export interface ParameterUser {
  readonly name: string;
  readonly tags: readonly string[];
  readonly backend?: string | undefined;
  mayEnter(vhost: string): boolean;
}

/** A user without the tag `administrator`. */
export interface CheckedUser extends Omit<ParameterUser, 'tags'> {
  /** Why a task could not connect to this cluster as this user, or null. */
  readonly loginProblem: string | null;
}

/** Returns one line for each mistake, or null. */
export type ParameterCheck = (
  parameter: Omit<ParameterDefinition, 'user' | 'backend'>,
  user: CheckedUser | null,
) => string | null;

/** Lists hide secrets by default. A change without a user is that of an operator. */
export class ParameterOperations {
  /** The components of plugins. The plugin host sets it. */
  components: ReadonlyMap<string, ParameterCheck> = new Map();
  private readonly metadata: MetadataClient;
  private readonly policies: PolicyOperations;
  private readonly vhosts: VhostOperations;
  private readonly access: Pick<OpenAccess, 'logInAuthor'>;

  constructor(metadata: MetadataClient, pluginKeys: PolicyKeys, access: ParameterOperations['access']) {
    this.access = access;
    this.metadata = metadata;
    this.policies = new PolicyOperations(metadata, pluginKeys);
    this.vhosts = new VhostOperations(metadata);
  }

  /** @param vhost null for all. @throws AdminRefusal no-vhost */
  list(vhost: string | null, { withSecrets = false } = {}): readonly Parameter[] {
    if (vhost !== null) this.checkVhost(vhost);
    return vhostParameters(this.metadata.view)
      .filter((row) => vhost === null || row.vhost === vhost)
      .map((row) => (withSecrets ? row : withoutCredentials(row)));
  }

  /** @throws AdminRefusal no-vhost, invalid, bad-policy */
  async set({ component, vhost, name }: ParameterKey, json: string, user: ParameterUser | null = null): Promise<void> {
    checkTag(user, isOperatorComponent(component));
    switch (component) {
      case OPERATOR_POLICY:
        return this.policies.set(policyFromJson(vhost, name, parseOperatorJson(json, 'invalid')), true);
      case VHOST_LIMITS:
        if (name !== LIMITS) throw validationFailed(`name '${name}': expected '${LIMITS}'`);
        return this.vhosts.setLimits(vhost, json);
      default:
        return this.setOfPlugin({ component, vhost, name }, json, isAdministrator(user) ? null : user);
    }
  }

  private async setOfPlugin(key: ParameterKey, json: string, user: ParameterUser | null): Promise<void> {
    const { view } = this.metadata;
    const check = this.components.get(key.component);
    if (check === undefined) throw validationFailed(missingText(key.component));
    this.checkVhost(key.vhost);
    if (key.name === '') throw validationFailed('parameter name cannot be empty');
    // The empty name stands for all permissions.
    if (user?.name === '') throw validationFailed('the login has no user name; let an administrator set the parameter');
    const backend = user?.backend;
    const author = { user: user?.name ?? '', ...(backend !== undefined && { backend }) };
    const checked = user && (await this.checked(user));
    const parameter = withStoredCredentials(view, { ...key, value: parsedValue(json), ...author });
    const problem = hasHiddenCredentials(parameter)
      ? 'a changed URI has *** instead of its credentials; enter them again'
      : check(parameter, checked);
    if (problem !== null) throw validationFailed(problem);
    await propose(this.metadata, { type: 'put-parameter', parameter });
  }

  /** Tries the login that a task would use. */
  private async checked(user: ParameterUser): Promise<CheckedUser> {
    const login = await this.access.logInAuthor({ user: user.name, backend: user.backend });
    const loginProblem = login.type === 'refused' ? login.reason : null;
    return { name: user.name, mayEnter: (vhost) => user.mayEnter(vhost), loginProblem };
  }

  /** Returns why an imported parameter of a virtual host would have no effect, or null. */
  problemOf(parameter: ParameterDefinition): string | null {
    const check = this.components.get(parameter.component);
    return check === undefined ? missingText(parameter.component) : check(parameter, null);
  }

  /** @throws AdminRefusal no-vhost, no-parameter */
  async clear({ component, vhost, name }: ParameterKey, user: ParameterUser | null = null): Promise<void> {
    checkTag(user, isOperatorComponent(component));
    this.checkVhost(vhost);
    if (component === OPERATOR_POLICY) await this.policies.clear(vhost, name, true);
    else if (component === VHOST_LIMITS && name === LIMITS) await this.vhosts.clearLimits(vhost);
    else await this.delete({ component, vhost, name });
  }

  /** Starts the links that a restore has held, and returns them. @param vhost null for all @throws AdminRefusal */
  async startHeld(vhost: string | null): Promise<readonly ParameterKey[]> {
    const { metadata } = this;
    const started: ParameterKey[] = [];
    // The rows are read one by one, so that a link that is changed meanwhile keeps its change.
    for (const { component, vhost: own, name } of [...metadata.view.rows('parameters')]) {
      const row = metadata.view.get('parameters', rowKey(component, own, name));
      if (row?.isHeld !== true || (vhost !== null && own !== vhost)) continue;
      const { isHeld: _, ...parameter } = row;
      await propose(metadata, { type: 'put-parameter', parameter });
      started.push({ vhost: own, component, name });
    }
    return started;
  }

  /** Ends the checks of the queue that a link has left. @throws AdminRefusal no-parameter */
  async forgetLinkQueue(id: string): Promise<void> {
    const key = { component: LINK_STATE, vhost: '', name: LINK_QUEUE + id };
    const reply = await propose(this.metadata, { type: 'delete-parameter', ...key });
    if (reply.type === 'not-found') throw new AdminRefusal('no-parameter', `no queue of a link has the id '${id}'`);
  }

  listGlobal({ withSecrets = false } = {}): readonly GlobalParameter[] {
    const { view } = this.metadata;
    // Definitions that were imported from RabbitMQ contain the id of that cluster.
    const stored = globalParameters(view).filter(({ name }) => name !== CLUSTER_ID);
    const id = { name: CLUSTER_ID, value: view.get('cluster', CLUSTER_KEY)?.clusterId ?? '' };
    return [...(withSecrets ? stored : stored.map(withoutCredentials)), id];
  }

  /** `cluster_name` renames the cluster. @returns whether the parameter is new. @throws AdminRefusal invalid */
  async setGlobal(name: string, json: string, user: ParameterUser | null = null): Promise<boolean> {
    checkTag(user, isReadByBroker(name));
    if (name === '') throw new AdminRefusal('invalid', 'parameter name cannot be empty');
    if (name === CLUSTER_ID) throw new AdminRefusal('invalid', `${name} cannot be changed`);
    const value = parsedValue(json);
    if (name === CLUSTER_NAME) {
      await propose(this.metadata, { type: 'set-cluster-name', name: clusterNameOf(value) });
      return false;
    }
    const parameter = withStoredCredentials(this.metadata.view, { component: '', vhost: '', name, value });
    const problem = behaviourProblem(parameter);
    if (problem !== null) throw new AdminRefusal('invalid', problem);
    const reply = await propose(this.metadata, { type: 'put-parameter', parameter });
    return reply.type === 'created';
  }

  /** @throws AdminRefusal no-parameter, invalid */
  async clearGlobal(name: string, user: ParameterUser | null = null): Promise<void> {
    checkTag(user, isReadByBroker(name));
    if (name === CLUSTER_ID || name === CLUSTER_NAME) throw new AdminRefusal('invalid', `${name} cannot be deleted`);
    await this.delete({ component: '', vhost: '', name });
  }

  private async delete(key: ParameterKey): Promise<void> {
    const reply = await propose(this.metadata, { type: 'delete-parameter', ...key });
    if (reply.type === 'not-found') throw new AdminRefusal('no-parameter', 'Parameter does not exist');
  }

  private checkVhost(vhost: string): void {
    if (this.metadata.view.get('vhosts', vhost) === null) throw noVhost(vhost);
  }
}

function checkTag(user: ParameterUser | null, needsAdministrator: boolean): void {
  if (needsAdministrator && !isAdministrator(user)) throw new AdminRefusal('no-right', 'Not administrator user');
}

function missingText(component: string): string {
  const plugin = /^(shovel|federation)/.exec(component)?.[1];
  return `component ${component} not found${plugin === undefined ? '' : `; enable the plugin rabbitmq_${plugin}`}`;
}

/** @throws AdminRefusal invalid */
function parsedValue(json: string): unknown {
  const value = parseOperatorJson(json, 'invalid');
  if (!isDeeperThan(VALUE_DEPTH_MAX, value)) return value;
  throw new AdminRefusal('invalid', `value: expected at most ${VALUE_DEPTH_MAX} levels of lists and objects`);
}

function isDeeperThan(levels: number, value: unknown): boolean {
  if (typeof value !== 'object' || value === null) return false;
  return levels === 0 || Object.values(value).some((member) => isDeeperThan(levels - 1, member));
}

/** @throws AdminRefusal invalid */
export function clusterNameOf(value: unknown): string {
  if (typeof value === 'string' && value.trim() !== '' && Buffer.byteLength(value) <= CLUSTER_NAME_BYTES_MAX)
    return value;
  throw new AdminRefusal(
    'invalid',
    `cluster name: expected a string of 1 to ${CLUSTER_NAME_BYTES_MAX} bytes, not only spaces`,
  );
}
