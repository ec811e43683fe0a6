/**
 * The fixes that findings offer. Each one consists of ordinary requests to the HTTP API, so it has the same permission
 * checks and audit log as a manual change. Pure.
 */

import type { BindingDefinition, PolicyDefinition } from '../../../cluster/metadata/definitions.ts';
import { plainTable } from '../../../proto/amqp091/plain-table.ts';
import { count } from '../../base/words.ts';
import { hiddenMembers } from '../hidden-values.ts';
import { policyJson } from '../records.ts';
import type { Fix, FixRequest } from './finding-types.ts';

/** The facts of a consumer that `closeConnection` needs. */
interface Consumer {
  readonly connection: string;
  readonly user: string;
  readonly unsettled: number;
}

/** The policy whose change would raise a length limit of the queue. */
export interface LimitPolicy {
  readonly policy: PolicyDefinition;
  readonly isOperator: boolean;
  readonly key: string;
  /** The proposed limit. */
  readonly raised: number;
}

export function closeConnection({ connection, user }: Consumer, consumers: readonly Consumer[]): Fix {
  const held = consumers.reduce((sum, one) => sum + (one.connection === connection ? one.unsettled : 0), 0);
  return {
    action: 'close-connection',
    label: 'Close the connection',
    consequences: [
      `Connection ${connection} of user '${user}' is closed with all its channels. Its application has to connect again.`,
      `${count(held, 'unacknowledged message')} will return to this queue.`,
      'If it has exclusive queues, or is the last consumer of auto-delete queues, they are deleted with their messages.',
    ],
    requests: [request('DELETE', ['connections', connection])],
    tag: 'administrator',
    owner: user,
  };
}

export function raiseLimit({ policy, isOperator, key, raised }: LimitPolicy, unit: string): Fix {
  const { vhost, name, definition, pattern } = policy;
  const expected = policyJson({ ...policy, definition: hiddenMembers(definition) });
  const body = { ...expected, definition: { ...hiddenMembers(definition), [key]: raised }, expected };
  return {
    action: 'raise-limit',
    label: `Raise the limit to ${raised} ${unit}`,
    consequences: [
      `${key} of ${isOperator ? 'operator policy' : 'policy'} '${name}' changes from ${definition[key]} to ${raised}. No message is lost.`,
      `The new limit applies to all queues with this policy (pattern '${pattern}'). They can use more disk space.`,
      'The queue will be full again if its consumers remain slower than its publishers.',
    ],
    requests: [request('PUT', [isOperator ? 'operator-policies' : 'policies', vhost, name], body)],
    tag: isOperator ? 'administrator' : 'policymaker',
  };
}

export function resume(vhost: string, queue: string): Fix {
  return {
    action: 'resume',
    label: 'Resume the queue',
    consequences: ['The consumers of the queue get its messages again, beginning with the oldest one.'],
    requests: [request('PUT', ['queues', vhost, queue, 'resume'])],
    tag: 'management',
  };
}

export function resumeGroup(vhost: string, queue: string, key: string): Fix {
  const shortened = key.replace(/^(.{8}).{2,}(.{8})$/su, '$1…$2'); // the button must fit on a phone
  return {
    action: 'resume-group',
    label: `Resume group '${shortened}'`,
    consequences: [`The consumers of the queue get the messages of group '${key}' again. Its limits stay.`],
    requests: [request('POST', ['operations', 'resume_message_group', vhost], { queue, key })],
    tag: 'management',
  };
}

export function synchronise(vhost: string, queue: string): Fix {
  return {
    action: 'synchronise',
    label: 'Synchronise the replicas',
    consequences: ['The replicas copy the missing messages from the leader. The queue stays available.'],
    requests: [request('POST', ['queues', vhost, queue, 'actions'], { action: 'sync' })],
    tag: 'administrator',
  };
}

/** The existing binding stays. Nothing shows that it is unused: its publishers may send only once a month. */
export function addBinding(binding: BindingDefinition, key: string): Fix {
  const { vhost, source, destinationKind, destination, routingKey } = binding;
  const path = ['bindings', vhost, 'e', source, destinationKind === 'queue' ? 'q' : 'e', destination];
  return {
    action: 'add-binding',
    label: 'Add a second binding',
    consequences: [
      `New messages that match '${key}' go to ${destinationKind} '${destination}'. Earlier messages are not recovered.`,
      `The binding with key '${routingKey}' stays.`,
    ],
    requests: [request('POST', path, { routing_key: key, arguments: plainTable(binding.arguments) })],
    tag: 'management',
  };
}

/** @param template the setting `cluster.start_command` */
export function startNode(name: string, template: string): Fix {
  const host = name.slice(name.indexOf('@') + 1);
  const command = template.replace(/\{(node|host)\}/g, (_all, word) => (word === 'node' ? name : host));
  return { action: 'start-node', label: 'Start the node', consequences: [], requests: [], command, tag: 'monitoring' };
}

export function removeNode(name: string, replicaCount: number, remainingDiscCount: number): Fix {
  const fragile = `With ${count(remainingDiscCount, 'disc node')} left, the cluster does not survive another failure. Add a node soon.`;
  return {
    action: 'remove-node',
    label: 'Remove from the cluster',
    consequences: [
      `Node '${name}' is removed permanently. It can join again only with an empty data directory.`,
      `${count(replicaCount, 'queue')} will lose one replica. No message is lost: running nodes have all of them.`,
      ...(remainingDiscCount < 3 ? [fragile] : []),
    ],
    requests: [request('DELETE', ['nodes', name])],
    tag: 'administrator',
  };
}

export function enableFeatures(): Fix {
  return {
    action: 'enable-features',
    label: 'Enable all feature flags',
    consequences: [
      'The data format of every node rises. No node restarts, and clients stay connected.',
      'The previous release can then neither join the cluster nor open its data: the upgrade cannot be rolled back.',
    ],
    requests: [request('PUT', ['feature-flags', 'all', 'enable'], {})],
    tag: 'administrator',
  };
}

function request(method: FixRequest['method'], segments: readonly string[], body: object | null = null): FixRequest {
  const path = `/api/${segments.map(encodeURIComponent).join('/')}`;
  return { method, path, body: body === null ? '' : JSON.stringify(body) };
}
