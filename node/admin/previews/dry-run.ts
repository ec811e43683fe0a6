/**
 * Previews a change by running the real operation without its last step, which is a proposal to the metadata log or the
 * order to the leader of a queue. A preview therefore has the permissions, guards and errors of the change. The node
 * loads this file on first use.
 */

import { apply } from '../../../cluster/metadata/apply.ts';
import type { Command, CommandReply } from '../../../cluster/metadata/commands.ts';
import { MetadataState } from '../../../cluster/metadata/state.ts';
import { queueText } from '../../../proto/base/text/resource-text.ts';
import { AdminRefusal } from '../../base/admin-refusal.ts';
import { Slices } from '../../base/slices.ts';
import type { UserOperations } from '../access/user-operations.ts';
import type { ChangingActor, LastSteps, ObjectChanges } from '../objects/object-changes.ts';
import type { ObjectOperations } from '../objects/object-operations.ts';
import type { Destruction } from '../objects/queue-operations.ts';
import type { ParameterOperations } from '../parameters/parameter-operations.ts';
import type { PolicyOperations } from '../vhosts/policy-operations.ts';
import type { VhostOperations } from '../vhosts/vhost-operations.ts';
import {
  type DeletionContext,
  exchangeLoss,
  parameterLoss,
  queueLoss,
  userLoss,
  vhostLoss,
  withEndedLinks,
} from './deletion-preview.ts';
import { compareLimits } from './limit-preview.ts';
import { NO_CHANGE, type Outcome, previewOf } from './outcome.ts';
import { comparePermissions } from './permission-preview.ts';
import { comparePolicies } from './policy-preview.ts';
import type { Preview } from './preview.ts';
import { withResumedBindings } from './suspensions.ts';

const COPIED_TABLES = [
  'cluster',
  'vhosts',
  'users',
  'permissions',
  'policies',
  'operatorPolicies',
  'topicPermissions',
  'parameters',
] as const;

/** The operations that can run without their last step. */
export interface ChangingOperations {
  readonly objects: ObjectOperations;
  readonly changes: (actor: ChangingActor) => ObjectChanges;
  readonly users: UserOperations;
  readonly vhosts: VhostOperations;
  readonly policies: PolicyOperations;
  readonly parameters: ParameterOperations;
}

/** Calls one of the operations. */
export type PreviewedChange = (operations: ChangingOperations) => unknown;

export async function dryRun(
  change: PreviewedChange,
  operationsWith: (last: LastSteps) => ChangingOperations,
  context: Pick<DeletionContext, 'objects' | 'tasks' | 'user'>,
): Promise<Preview> {
  const { declared: before } = context.objects;
  const after = new MetadataState();
  const comparison = { ...context, before, after, survey: context.objects.survey(), slices: new Slices() };
  let outcome = async (): Promise<Outcome> => NO_CHANGE;
  const propose = async (command: Command): Promise<CommandReply> => {
    for (const table of COPIED_TABLES) {
      for await (const rows of comparison.slices.batches([...before.rows(table)]))
        for (const row of rows) after.put(table, row);
    }
    outcome = () => compare(command, comparison);
    return apply(after, command, 0).reply;
  };
  const destroy = async (step: Destruction): Promise<null> => {
    checkLeader(context.objects, step);
    outcome = async () => withEndedLinks(await queueLoss(step, comparison), step, comparison);
    return null;
  };
  await change(
    operationsWith({
      metadata: { view: before, appliedIndex: 0, propose, catchUp: () => null, subscribe: () => {} },
      queues: { destroy },
    }),
  );
  return previewOf(await outcome(), comparison);
}

/** Only a leader can purge its queue, or check the conditions of a deletion. @throws AdminRefusal */
function checkLeader({ parts }: ObjectOperations, { vhost, name, conditions }: Destruction): void {
  const queue = parts.finder.find(vhost, name);
  if (queue?.status().state !== 'down') return;
  if (conditions === undefined || (!queue.isLed && (conditions.ifEmpty || conditions.ifUnused)))
    throw new AdminRefusal('invalid', `${queueText(queue.definition)} is down or inaccessible`);
}

async function compare(command: Command, comparison: DeletionContext): Promise<Outcome> {
  switch (command.type) {
    case 'put-policy':
    case 'delete-policy': {
      const { vhost, name } = command.type === 'put-policy' ? command.policy : command;
      const outcome = await comparePolicies({ vhost, name, isOperator: command.isOperator }, comparison);
      return withEndedLinks(outcome, [vhost], comparison);
    }
    case 'put-permission':
    case 'put-topic-permission':
      return comparePermissions(command.permission, comparison);
    case 'delete-permission':
    case 'delete-topic-permission':
      return comparePermissions(command, comparison);
    case 'change-user':
      return compareLimits({ kind: 'user', name: command.name }, comparison);
    case 'change-vhost':
      return compareLimits({ kind: 'vhost', name: command.name }, comparison);
    case 'delete-exchange':
      return withEndedLinks(await exchangeLoss(command, comparison), command, comparison);
    case 'delete-vhost':
      return vhostLoss(command.name, comparison);
    case 'delete-user':
      return withResumedBindings(await userLoss(command.name, comparison), command.name, comparison);
    case 'delete-parameter':
      return parameterLoss(command, comparison);
    default:
      throw new Error(`the command ${command.type} has no preview`);
  }
}
