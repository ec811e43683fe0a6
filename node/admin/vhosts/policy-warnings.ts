/** Finds what a policy needs and the cluster lacks, for `set_policy`, its preview, imports and `explain`. */
import { type PolicyDefinition, rowKey } from '../../../cluster/metadata/definitions.ts';
import type { MetadataView } from '../../../cluster/metadata-client.ts';
import { count, names } from '../../base/words.ts';
import { ineffectiveKeys } from './ineffective-keys.ts';
import { membersOf, namedNodes } from './named-nodes.ts';

const UNKNOWN_NODES_MAX = 10;
const SIZE_KEYS = ['ha-params', 'ha-min-in-sync', 'target-group-size', 'initial-cluster-size'];

export interface PolicyWarning {
  readonly code: string;
  /** A sentence without a full stop. */
  readonly text: string;
}

type Rule = (policy: PolicyDefinition, view: MetadataView) => string[];

const RULES: Readonly<Record<string, Rule>> = {
  'no-dead-letters': noDeadLetters,
  'unknown-node': unknownNodes,
  'too-few-nodes': tooFewNodes,
  'unknown-upstream': unknownUpstreams,
};

export function policyWarnings(policy: PolicyDefinition, view: MetadataView): PolicyWarning[] {
  return Object.entries(RULES).flatMap(([code, rule]) => rule(policy, view).map((text) => ({ code, text })));
}

/** Also names the keys without an effect, for which the policy must be stored. */
export async function warningsOf(policy: PolicyDefinition, isOperator: boolean, view: MetadataView) {
  const ineffective = await ineffectiveKeys(policy, isOperator, view);
  return [...ineffective.map((text) => ({ code: 'no-effect', text })), ...policyWarnings(policy, view)];
}

function noDeadLetters({ vhost, definition }: PolicyDefinition, view: MetadataView): string[] {
  const { 'delivery-limit': limit, 'dead-letter-exchange': exchange, 'dead-letter-routing-key': key } = definition;
  if (!(Number(limit) >= 0)) return [];
  if (exchange === undefined) {
    return [
      'delivery-limit without dead-letter-exchange deletes the messages over the limit, unless their queue gets that exchange from an argument or another policy',
    ];
  }
  const [kind, name] = exchange === '' ? (['queue', key] as const) : (['exchange', exchange] as const);
  if (typeof name !== 'string' || view.get(`${kind}s`, rowKey(vhost, name)) !== null) return [];
  const fate = definition['dead-letter-strategy'] === 'at-most-once' ? 'are deleted' : 'reach no queue';
  return [`the messages over delivery-limit ${fate} until you declare the ${kind} '${name}'`];
}

function unknownNodes({ definition }: PolicyDefinition, view: MetadataView): string[] {
  const members = membersOf(view);
  return namedNodes(definition)
    .filter((name) => !members.includes(name))
    .slice(0, UNKNOWN_NODES_MAX)
    .map((name) => `ha-params names '${name}', which is not a member of the cluster (${names(members)})`);
}

function tooFewNodes({ definition }: PolicyDefinition, view: MetadataView): string[] {
  const nodeCount = membersOf(view).length;
  return SIZE_KEYS.filter((key) => typeof definition[key] === 'number' && definition[key] > nodeCount).map(
    (key) => `${key} asks for ${definition[key]} replicas, but the cluster has only ${count(nodeCount, 'node')}`,
  );
}

function unknownUpstreams({ vhost, definition }: PolicyDefinition, view: MetadataView): string[] {
  return ['federation-upstream', 'federation-upstream-set'].flatMap((key) => {
    const name = definition[key];
    if (typeof name !== 'string' || (name === 'all' && key.endsWith('set'))) return [];
    const exists = view.get('parameters', rowKey(key, vhost, name)) !== null;
    return exists ? [] : `${key} '${name}' does not exist in this virtual host, so no messages are federated`;
  });
}
