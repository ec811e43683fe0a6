/**
 * Lists parameters as RabbitMQ does, and hides the credentials in their values. Operator policies, limits of virtual
 * hosts and the cluster name are parameters in RabbitMQ, but have their own places in Warren's metadata.
 */
import { isDeepStrictEqual } from 'node:util';
import { type ParameterDefinition, rowKey } from '../../../cluster/metadata/definitions.ts';
import { CLUSTER_KEY } from '../../../cluster/metadata/keys.ts';
import type { MetadataView } from '../../../cluster/metadata-client.ts';
import type { PlainValue } from '../../../proto/amqp091/plain-table.ts';
import { HIDDEN, hideCredentials } from '../../config/secret.ts';
import { policyValue, storedJson } from '../records.ts';
import { namedVhostLimits } from '../vhosts/limits.ts';

/** Names of global parameters. */
export const CLUSTER_NAME = 'cluster_name';
export const CLUSTER_ID = 'internal_cluster_id';
/** Names of components. */
export const OPERATOR_POLICY = 'operator_policy';
export const VHOST_LIMITS = 'vhost-limits';
/** Name of the only parameter of the component `vhost-limits`. */
export const LIMITS = 'limits';

export type ParameterKey = Omit<ParameterDefinition, 'value'>;
export type GlobalParameter = { readonly name: string; readonly value: PlainValue };
export type Parameter = GlobalParameter & ParameterKey;

export function vhostParameters(view: MetadataView): readonly Parameter[] {
  const stored = [...view.rows('parameters')].filter(({ vhost }) => vhost !== '');
  const limits = [...view.rows('vhosts')].map((row) => ({
    component: VHOST_LIMITS,
    vhost: row.name,
    name: LIMITS,
    value: namedVhostLimits(row),
  }));
  return [
    ...stored.map((row) => ({ ...row, value: storedJson(row.value) })),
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
  const stored = [...view.rows('parameters')].filter(({ vhost }) => vhost === '');
  return [
    ...(cluster === null ? [] : [{ name: CLUSTER_NAME, value: cluster.name }]),
    ...stored.map(({ name, value }) => ({ name, value: storedJson(value) })),
  ];
}

/** Returns the parameter with `***` instead of the credentials in every URI of its value. */
export function withoutCredentials<T extends GlobalParameter>(parameter: T): T {
  return { ...parameter, value: hidden(parameter.value) };
}

/**
 * Returns the stored parameter if it differs from `parameter` only by the hidden credentials. Otherwise, returns
 * `parameter`. A client can therefore write back what it has read without replacing the credentials with `***`.
 */
export function withStoredCredentials(view: MetadataView, parameter: ParameterDefinition): ParameterDefinition {
  const stored = view.get('parameters', rowKey(parameter.component, parameter.vhost, parameter.name));
  return stored !== null && isDeepStrictEqual(hidden(storedJson(stored.value)), parameter.value) ? stored : parameter;
}

export function hasHiddenCredentials({ value }: ParameterDefinition): boolean {
  return JSON.stringify(value).includes(`://${HIDDEN}@`);
}

function hidden(value: PlainValue): PlainValue {
  if (typeof value === 'string') return value.includes('://') ? hiddenInUri(value) : value;
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) return value.map(hidden);
  return Object.fromEntries(Object.entries(value).map(([name, member]) => [name, hidden(member)]));
}

/**
 * Hides the credentials in a URI. The query of an AMQP URI may contain the password of a TLS key, and the user's
 * password may contain unescaped characters such as `/`.
 */
function hiddenInUri(text: string): string {
  return hideCredentials(
    text.replace(/([?&]password=)[^&]*/gi, `$1${HIDDEN}`).replace(/^(amqps?:\/\/).*@/is, `$1${HIDDEN}@`),
  );
}
