/**
 * The metadata state machine. It applies a committed command and returns the reply and the changes, the same
 * on every node.
 *
 * A command that cannot be applied gets a reply and never throws. It stays in the log, so a node that failed
 * on it could never start again. Batches and commands that remove many rows are applied in steps (see
 * `BatchApplication` and `RemovalApplication`). `apply` runs all steps at once.
 *
 * Source: KRaft's controller (decide, record, replay), docs/architecture.
 */

import { BatchApplication, type SimpleCommand } from './apply-batch.ts';
import { declareBinding, deleteBinding } from './apply-binding.ts';
import { declareExchange, deleteExchange } from './apply-exchange.ts';
import {
  drainNode,
  endLife,
  nodeDown,
  nodeUp,
  raiseFeatureLevel,
  registerNode,
  removeNode,
  reviveNode,
  tagNode,
} from './apply-node.ts';
import { deleteParameter, deletePolicy, putParameter, putPolicy } from './apply-policy.ts';
import { changeGroups, declareQueue, deleteQueue, endConnection, pauseQueue } from './apply-queue.ts';
import { type Removal, RemovalApplication, removeAtOnce } from './apply-removal.ts';
import { changeEach, changeRecord } from './apply-replication.ts';
import { endSessions, openSession, renewSession } from './apply-session.ts';
import { assignTasks } from './apply-task.ts';
import {
  changeUser,
  deletePermission,
  deleteTopicPermission,
  deleteUser,
  putPermission,
  putTopicPermission,
  putUser,
} from './apply-user.ts';
import { changeVhost, deleteVhost, putVhost } from './apply-vhost.ts';
import { type Command, type CommandReply, whatIsWrong } from './commands.ts';
import type { Change } from './definitions.ts';
import { toJson } from './json-text.ts';
import { CLUSTER_KEY } from './keys.ts';
import { endMqttSession, putMqttSession } from './mqtt/apply-session.ts';
import type { MetadataState } from './state.ts';

export interface Applied {
  readonly reply: CommandReply;
  /** In order. Empty if nothing was changed. */
  readonly changes: readonly Change[];
}

/** Maximum number of rows that a command removes in a single step. */
export const ROWS_AT_ONCE_MAX = 100;

/** A command that takes several steps. */
export type SteppedApplication = BatchApplication | RemovalApplication;

/**
 * Begins to apply `command`. Returns the result if one step is enough, otherwise the object that performs the
 * remaining steps.
 */
export function begin(state: MetadataState, command: Command, index: number): Applied | SteppedApplication {
  const wrong = whatIsWrong(command);
  if (wrong !== null) return refusedWith(wrong);
  switch (command.type) {
    case 'found-cluster':
      return foundCluster(state, command, index);
    case 'batch':
      return new BatchApplication(state, [command.commands], index, applySimple);
    case 'batch-commit':
      return commitBatch(state, command, index);
    case 'batch-part': {
      const text = toJson(command.commands);
      const refusal = state.batchParts.put(command.batchId, command.part, text);
      return refusal === null ? { reply: { type: 'ok' }, changes: [] } : refusedWith(refusal);
    }
    case 'batch-abort': {
      const isKnown = state.batchParts.drop(command.batchId);
      return {
        reply: isKnown ? { type: 'ok' } : { type: 'not-found', what: `batch '${command.batchId}'` },
        changes: [],
      };
    }
    case 'delete-vhost':
    case 'delete-exchange':
    case 'delete-queue':
    case 'delete-binding':
    case 'end-connection':
      return beginRemoval(state, removalOf(state, command));
    case 'register-node':
      return beginRemoval(state, registerNode(state, command, index));
    case 'node-down':
      return beginRemoval(state, nodeDown(state, command));
    case 'end-life':
      return beginRemoval(state, endLife(state, command.nodeId, command.incarnation));
    case 'end-mqtt-session':
      return beginRemoval(state, endMqttSession(state, command));
    case 'each':
      return beginRemoval(state, changeEach(state, command.commands));
    case 'remove-node':
      return { reply: applySimple(state, command, index), changes: withNodesLast(state.takeChanges()) };
    default:
      return { reply: applySimple(state, command, index), changes: state.takeChanges() };
  }
}

/** Applies `command` completely. */
export function apply(state: MetadataState, command: Command, index: number): Applied {
  const begun = begin(state, command, index);
  if (!isStepped(begun)) return begun;
  while (!begun.step(1000)) {
    // run all steps at once
  }
  return begun.applied;
}

export function isStepped(begun: Applied | SteppedApplication): begun is SteppedApplication {
  return begun instanceof BatchApplication || begun instanceof RemovalApplication;
}

type RemovingCommand = Extract<
  SimpleCommand,
  { type: 'delete-vhost' | 'delete-exchange' | 'delete-queue' | 'delete-binding' | 'end-connection' }
>;

function beginRemoval(state: MetadataState, answer: Removal | CommandReply): Applied | RemovalApplication {
  if ('type' in answer) return { reply: answer, changes: state.takeChanges() };
  const application = new RemovalApplication(state, answer);
  return application.step(ROWS_AT_ONCE_MAX) ? application.applied : application;
}

/** Listeners may get the changes in slices. A removed node must stay visible until no roster names it. */
function withNodesLast(changes: readonly Change[]): readonly Change[] {
  return [...changes.filter(({ table }) => table !== 'nodes'), ...changes.filter(({ table }) => table === 'nodes')];
}

function removalOf(state: MetadataState, command: RemovingCommand): Removal | CommandReply {
  switch (command.type) {
    case 'delete-vhost':
      return deleteVhost(state, command.name);
    case 'delete-exchange':
      return deleteExchange(state, command.vhost, command.name, { ifUnused: command.ifUnused });
    case 'delete-queue':
      return deleteQueue(state, command.vhost, command.name, command.id);
    case 'delete-binding':
      return deleteBinding(state, command.binding);
    case 'end-connection':
      return endConnection(state, command.nodeId, command.connectionId);
  }
}

function applySimple(state: MetadataState, command: SimpleCommand, index: number): CommandReply {
  switch (command.type) {
    case 'register-node':
      return removeAtOnce(registerNode(state, command, index));
    case 'node-down':
      return removeAtOnce(nodeDown(state, command));
    case 'end-life':
      return removeAtOnce(endLife(state, command.nodeId, command.incarnation));
    case 'node-up':
      return nodeUp(state, command.nodeId, command.incarnation);
    case 'revive-node':
      return reviveNode(state, command.nodeId, command.incarnation);
    case 'tag-node':
      return tagNode(state, command);
    case 'drain-node':
      return drainNode(state, command, index);
    case 'remove-node':
      return removeNode(state, command.nodeId, command.isReplaced === true);
    case 'put-vhost':
      return putVhost(state, command.vhost, command.mode, index);
    case 'change-vhost':
      return changeVhost(state, command.name, command.changes);
    case 'put-user':
      return putUser(state, command.user, command.mode, index);
    case 'change-user':
      return changeUser(state, command.name, command.changes);
    case 'delete-user':
      return deleteUser(state, command.name);
    case 'put-permission':
      return putPermission(state, command.permission, index);
    case 'delete-permission':
      return deletePermission(state, command.user, command.vhost);
    case 'put-topic-permission':
      return putTopicPermission(state, command.permission, index);
    case 'delete-topic-permission':
      return deleteTopicPermission(state, command.user, command.vhost, command.exchange);
    case 'declare-exchange':
      return declareExchange(state, command.exchange, index);
    case 'declare-queue':
      return declareQueue(state, command.queue, command.nodeId, command.placement ?? null, index);
    case 'change-groups':
      return changeGroups(state, command);
    case 'pause-queue':
      return pauseQueue(state, command.queue, command.isPaused);
    case 'alter-in-sync':
    case 'set-replicas':
    case 'move-leader':
    case 'promote-replica':
    case 'report-damage':
    case 'dismiss-loss':
      return changeRecord(state, command);
    case 'declare-binding':
      return declareBinding(state, command.binding, index);
    case 'delete-vhost':
    case 'delete-exchange':
    case 'delete-queue':
    case 'delete-binding':
    case 'end-connection':
      return removeAtOnce(removalOf(state, command));
    case 'put-policy':
      return putPolicy(state, command.policy, command.isOperator, index);
    case 'delete-policy':
      return deletePolicy(state, command.vhost, command.name, command.isOperator);
    case 'put-parameter':
      return putParameter(state, command.parameter, index);
    case 'delete-parameter':
      return deleteParameter(state, command.component, command.vhost, command.name);
    case 'open-session':
      return openSession(state, command.session, command.nowMs);
    case 'renew-session':
      return renewSession(state, command.session);
    case 'end-sessions':
      return endSessions(state, command.ids);
    case 'put-mqtt-session':
      return putMqttSession(state, command.session, index);
    case 'end-mqtt-session':
      return removeAtOnce(endMqttSession(state, command));
    case 'assign-tasks':
      return assignTasks(state, command, index);
    case 'set-cluster-name':
      return setClusterName(state, command.name);
    case 'raise-feature-level':
      return raiseFeatureLevel(state, command.level);
  }
}

function foundCluster(
  state: MetadataState,
  command: Extract<Command, { type: 'found-cluster' }>,
  index: number,
): Applied | BatchApplication {
  const cluster = state.get('cluster', CLUSTER_KEY);
  if (cluster !== null) return refusedWith(`the cluster was founded before, with id ${cluster.clusterId}`);
  const application = new BatchApplication(state, [command.defaults], index, applySimple);
  state.put('cluster', { clusterId: command.clusterId, name: command.name });
  return application;
}

function commitBatch(
  state: MetadataState,
  command: Extract<Command, { type: 'batch-commit' }>,
  index: number,
): Applied | BatchApplication {
  const texts = state.batchParts.collect(command.batchId, command.parts);
  state.batchParts.drop(command.batchId);
  if (typeof texts === 'number') {
    return refusedWith(`batch '${command.batchId}' has no part ${texts}, expected parts 0 to ${command.parts - 1}`);
  }
  return new BatchApplication(state, texts, index, applySimple);
}

function setClusterName(state: MetadataState, name: string): CommandReply {
  const cluster = state.get('cluster', CLUSTER_KEY);
  if (cluster === null) return { type: 'not-found', what: 'cluster' };
  state.put('cluster', { ...cluster, name });
  return { type: 'ok' };
}

function refusedWith(reason: string): Applied {
  return { reply: { type: 'refused', reason }, changes: [] };
}
