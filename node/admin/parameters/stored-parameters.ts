/**
 * Lists parameters as RabbitMQ does, and hides the credentials in their values. Operator policies, limits of virtual
 * hosts and the cluster name are parameters in RabbitMQ, but have their own places in Warren's metadata.
 */

import { isDeepStrictEqual } from 'node:util';
import { type ParameterDefinition, rowKey } from '../../../cluster/metadata/definitions.ts';
import { CLUSTER_KEY } from '../../../cluster/metadata/keys.ts';
import { BEHAVIOUR_PARAMETER } from '../../../cluster/metadata/quorum-behaviour.ts';
import type { MetadataView } from '../../../cluster/metadata-client.ts';
import type { PlainValue } from '../../../proto/amqp091/plain-table.ts';
import { HIDDEN } from '../../config/secret.ts';
import { hiddenValue, restoredValue } from '../hidden-values.ts';
import { policyValue, storedJson } from '../records.ts';
import { namedVhostLimits } from '../vhosts/limits.ts';

/** Names of global parameters. */
export const CLUSTER_NAME = 'cluster_name';
export const CLUSTER_ID = 'internal_cluster_id';
export const HASH_PARAMETER = 'imported_definition_hash';
/** The names of the global parameters with which plugins admit clients to a vhost. */
export const LOGIN_PARAMETER = /vhost/;
/** Names of components. */
export const OPERATOR_POLICY = 'operator_policy';
export const VHOST_LIMITS = 'vhost-limits';
/** Its parameters are written by links, and are not listed. */
export const LINK_STATE = 'link-state';
/** Begins the names of the parameters of `LINK_STATE` behind `Definitions.keptClusterName`. */
export const KEPT_NAME = 'cluster name of ';
/** The parameters of `LINK_STATE` with the id that claims queues, and with the ids of the clusters that were imported. */
export const CLAIM_ID = 'id';
export const FORMER_IDS = 'former ids';
/** Begins the names of the parameters of `LINK_STATE` that describe the queues of links. */
export const LINK_QUEUE = 'queue ';
/** Name of the only parameter of the component `vhost-limits`. */
export const LIMITS = 'limits';

export type ParameterKey = Omit<ParameterDefinition, 'value' | 'user' | 'backend'>;
export type GlobalParameter = { readonly name: string; readonly value: PlainValue };
export type Parameter = GlobalParameter & ParameterKey;

/** Returns whether the broker reads a global parameter, which then concerns every vhost. */
export function isReadByBroker(name: string): boolean {
  return [CLUSTER_NAME, CLUSTER_ID, HASH_PARAMETER, BEHAVIOUR_PARAMETER].includes(name) || LOGIN_PARAMETER.test(name);
}

export function vhostParameters(view: MetadataView): readonly Parameter[] {
  const stored = [...view.rows('parameters')].filter(
    ({ component, vhost }) => vhost !== '' && component !== LINK_STATE,
  );
  const limits = [...view.rows('vhosts')].map((row) => ({
    component: VHOST_LIMITS,
    vhost: row.name,
    name: LIMITS,
    value: namedVhostLimits(row),
  }));
  return [
    ...stored.map(({ component, vhost, name, value }) => ({ component, vhost, name, value: storedJson(value) })),
    ...[...view.rows('operatorPolicies')].map((row) => ({
      component: OPERATOR_POLICY,
      vhost: row.vhost,
      name: row.name,
      value: policyValue(row),
    })),
    ...limits.filter(({ value }) => Object.keys(value).length > 0),
  ];
}

export function globalParameters(view: MetadataView): readonly GlobalParameter[] {
  const cluster = view.get('cluster', CLUSTER_KEY);
  const stored = [...view.rows('parameters')].filter(({ component, vhost }) => component === '' && vhost === '');
  return [
    ...(cluster === null ? [] : [{ name: CLUSTER_NAME, value: cluster.name }]),
    ...stored.map(({ name, value }) => ({ name, value: storedJson(value) })),
  ];
}

/** Returns the parameter with `***` instead of the secrets in its value. */
export function withoutCredentials<T extends GlobalParameter>(parameter: T): T {
  return { ...parameter, value: hiddenValue(parameter.value) };
}

/** Replaces each `***` in a parameter with the stored secret, so that a listed parameter can be set again. */
export function withStoredCredentials(view: MetadataView, parameter: ParameterDefinition): ParameterDefinition {
  const stored = view.get('parameters', rowKey(parameter.component, parameter.vhost, parameter.name));
  return { ...parameter, value: restoredValue(parameter.value, stored?.value) };
}

/** Returns whether the parameter equals the stored one, apart from hidden secrets. */
export function isStored(view: MetadataView, { component, vhost, name, value }: ParameterDefinition): boolean {
  const stored = view.get('parameters', rowKey(component, vhost, name));
  return stored !== null && isDeepStrictEqual(restoredValue(value, stored.value), stored.value);
}

export function hasHiddenCredentials({ value }: ParameterDefinition): boolean {
  return JSON.stringify(value).includes(`://${HIDDEN}@`);
}
