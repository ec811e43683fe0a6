/**
 * Explains what the loss of one zone would stop, and which replicas are moving. Both follow from the metadata. The rules
 * are in `cluster/metadata/zones.ts`. Pure.
 */
import { singleReplicaRoster } from '../../../../cluster/metadata/apply-replication.ts';
import type {
  NodeDefinition,
  QueueDefinition,
  QueueReplication,
  ReplicaMove,
} from '../../../../cluster/metadata/definitions.ts';
import { membersOf } from '../../../../cluster/metadata/members.ts';
import { nodeNameOf } from '../../../../cluster/metadata/node-names.ts';
import { bestMove } from '../../../../cluster/metadata/replica-balance.ts';
import { crowdOf, endsMajority, stopWithout, zoneOf, zonesOf } from '../../../../cluster/metadata/zones.ts';
import { type Finding, note, warning } from '../finding.ts';
import { commandLine } from './explain-copies.ts';

type Nodes = readonly NodeDefinition[];

const MORE_ZONES = 'Add disc nodes in other zones, until each zone has less than half of them. That needs three zones.';

export function explainZoneMajority(nodes: Nodes): Finding | null {
  const zones = zonesOf(nodes).filter((zone) => endsMajority(zone, nodes));
  if (zones.length === 0) return null;
  const text = `The loss of ${zonesText(zones)} would end the majority: declarations would be refused, and queues could not fail over.`;
  const voters = nodes.filter(({ kind }) => kind === 'disc');
  return warning('zone-majority', text, voters.map(describe), MORE_ZONES);
}

/** @param policyOf returns the keys of the queue's policies */
export function explainZones(
  queue: QueueDefinition,
  policyOf: () => Readonly<Record<string, unknown>>,
  nodes: Nodes,
): Finding | null {
  const record = queue.replication ?? singleReplicaRoster(queue.leader);
  if (record.move !== undefined) {
    const text = `The replica on ${nodeNameOf(nodes, record.move.from)} moves to ${nodeNameOf(nodes, record.move.to)}.`;
    return note('replica-moving', text, [], 'warrenctl list_replica_moves shows all moves.');
  }
  const zones = zonesOf(nodes).filter((zone) => stopWithout(zone, record, nodes) !== null);
  if (zones.length === 0 || queue.owner !== null) return null;
  const text = `The loss of ${zonesText(zones)} would stop the queue.`;
  const evidence = nodes.filter(({ nodeId }) => membersOf(queue).includes(nodeId)).map(describe);
  // A single replica is a choice: the loss of its node stops the queue too.
  if (evidence.length === 1)
    return note('zone-loss', text, evidence, `It has one replica. ${moreReplicas(queue, nodes)}`);
  const needs = `replicas needed for a confirm: ${record.minInSync}`;
  return warning('zone-loss', text, [...evidence, needs], adviceOf(queue, record, policyOf(), nodes));
}

function adviceOf(
  queue: QueueDefinition,
  record: QueueReplication,
  policy: Readonly<Record<string, unknown>>,
  nodes: Nodes,
): string {
  const { vhost, name, type } = queue;
  const stops = zonesOf(nodes).map((zone) => stopWithout(zone, record, nodes));
  if (stops.includes('majority')) return MORE_ZONES;
  if (!stops.includes('too-few')) {
    const order = type === 'classic' ? ` If they do not, run: ${commandLine('sync_queue', '-p', vhost, name)}` : '';
    return `The replicas in the other zones have to catch up.${order}`;
  }
  if (type === 'classic' && policy['ha-mode'] === 'nodes')
    return 'Name nodes of more zones in ha-params of its policy.';
  const moves = repairOf(record, nodes);
  if (moves === null) return moreReplicas(queue, nodes);
  if (record.size === undefined) return 'To spread its replicas over the zones: warrenctl rebalance all';
  const lines = moves.flatMap(({ from, to }) => [
    memberCommand(queue, 'add', nodeNameOf(nodes, to)),
    memberCommand(queue, 'delete', nodeNameOf(nodes, from)),
  ]);
  return `An operator has chosen its members, so rebalance does not move them. Run these, each when all members are in sync: ${lines.join('; ')}`;
}

/** Returns the moves after which the queue survives the loss of any zone, or null if moves are not enough. */
function repairOf(record: QueueReplication, nodes: Nodes): readonly ReplicaMove[] | null {
  const discs = nodes.filter(({ kind }) => kind === 'disc');
  const moves: ReplicaMove[] = [];
  const members = record.replicas.map(({ nodeId }) => nodeId);
  for (let move = bestMove(members, discs, nodes); move !== null; move = bestMove(members, discs, nodes)) {
    members[members.indexOf(move.from)] = move.to;
    moves.push(move);
  }
  const after = { ...record, replicas: members.map((nodeId) => ({ nodeId, assignment: 0 })), inSync: members };
  return zonesOf(nodes).some((zone) => stopWithout(zone, after, nodes) === 'too-few') ? null : moves;
}

function moreReplicas(queue: QueueDefinition, nodes: Nodes): string {
  if (queue.type === 'classic') return 'Set a policy with more replicas, or with a lower ha-min-in-sync.';
  const members = membersOf(queue);
  const [best] = nodes
    .filter(({ nodeId, kind }) => kind === 'disc' && !members.includes(nodeId))
    .sort((a, b) => crowdOf(a, members, nodes) - crowdOf(b, members, nodes));
  return best === undefined ? MORE_ZONES : `It needs more members: ${memberCommand(queue, 'add', best.name)}`;
}

function memberCommand({ vhost, name, type }: QueueDefinition, verb: 'add' | 'delete', nodeName: string): string {
  return commandLine(`${verb}_${type === 'stream' ? 'replica' : 'member'}`, '-p', vhost, name, nodeName);
}

function zonesText(zones: readonly string[]): string {
  return zones.map((zone) => `zone '${zone}'`).join(' or ');
}

function describe(node: NodeDefinition): string {
  return `${node.name}: ${zoneOf(node) === null ? 'no zone' : `zone '${zoneOf(node)}'`}`;
}
