/**
 * Previews a change by running the real operation on a copy of the metadata. A preview therefore has the same
 * validation and errors as the change, but cannot write to the metadata log. The node loads this file on first use.
 */
import { apply } from '../../../cluster/metadata/apply.ts';
import type { Command, CommandReply } from '../../../cluster/metadata/commands.ts';
import { MetadataState } from '../../../cluster/metadata/state.ts';
import type { MetadataClient } from '../../../cluster/metadata-client.ts';
import { Slices } from '../../base/slices.ts';
import { type AccessRules, UserOperations } from '../access/user-operations.ts';
import type { ObjectOperations } from '../objects/object-operations.ts';
import { PolicyOperations } from '../vhosts/policy-operations.ts';
import { VhostOperations } from '../vhosts/vhost-operations.ts';
import { compareUserLimits, compareVhostLimits } from './limit-preview.ts';
import { type Comparison, NO_CHANGE, type Outcome, previewOf } from './outcome.ts';
import { comparePermissions } from './permission-preview.ts';
import { comparePolicies } from './policy-preview.ts';
import type { Preview } from './preview.ts';

const COPIED_TABLES = ['cluster', 'vhosts', 'users', 'permissions', 'policies', 'operatorPolicies'] as const;

export interface PreviewableOperations {
  readonly policies: PolicyOperations;
  readonly users: Pick<UserOperations, 'setPermissions' | 'clearPermissions' | 'setLimits' | 'clearLimits'>;
  readonly vhosts: Pick<VhostOperations, 'setLimits' | 'clearLimits' | 'update'>;
}

/** Calls one of the operations. */
export type PreviewedChange = (operations: PreviewableOperations) => Promise<void>;

/** @throws AdminRefusal if the change would be refused */
export async function dryRun(change: PreviewedChange, objects: ObjectOperations, rules: AccessRules): Promise<Preview> {
  const slices = new Slices();
  const copy = new MetadataCopy();
  for (const table of COPIED_TABLES) {
    for await (const rows of slices.batches([...objects.declared.rows(table)])) {
      for (const row of rows) copy.view.put(table, row);
    }
  }
  await change({
    policies: new PolicyOperations(copy, objects.exchangeTypes.policyKeys),
    users: new UserOperations(copy, rules),
    vhosts: new VhostOperations(copy),
  });
  const comparison = { before: objects.declared, after: copy.view, survey: objects.survey(), slices };
  return previewOf(copy.command === null ? NO_CHANGE : await compare(copy.command, comparison), comparison);
}

function compare(command: Command, comparison: Comparison): Promise<Outcome> {
  switch (command.type) {
    case 'put-policy':
      return comparePolicies({ ...command.policy, isOperator: command.isOperator }, comparison);
    case 'delete-policy':
      return comparePolicies(command, comparison);
    case 'put-permission':
      return comparePermissions(command.permission, comparison);
    case 'delete-permission':
      return comparePermissions(command, comparison);
    case 'change-user':
      return compareUserLimits(command.name, comparison);
    case 'change-vhost':
      return compareVhostLimits(command.name, comparison);
    default:
      throw new Error(`the command ${command.type} has no preview`);
  }
}

/** Applies a command in memory, and remembers it. */
class MetadataCopy implements MetadataClient {
  readonly view = new MetadataState();
  readonly appliedIndex = 0;
  command: Command | null = null;

  async propose(command: Command): Promise<CommandReply> {
    this.command = command;
    return apply(this.view, command, this.appliedIndex).reply;
  }

  catchUp(): null {
    return null;
  }

  subscribe(): void {
    throw new Error('a dry run has no listeners');
  }
}
