/** All declared operations: those of the core, and those that plugins have added to a running broker. */

import type { JsonObject } from '../../../proto/base/text/json.ts';
import type { Operation } from '../../plugin-api/operation.ts';
import type { ActingUser } from '../actor.ts';
import type { BrokerOperations } from '../operations.ts';
import { accessOperations } from './access.ts';
import type { CoreOperation } from './declaration.ts';
import { queueOperations } from './queues.ts';
import { dismissMessageLoss, growToCount, listReplicaMoves, transferLeadership } from './replicas.ts';
import { streamOperations } from './streams.ts';
import { forgetLinkQueue, listTasks, startLinks } from './tasks.ts';
import { vhostOperations } from './vhosts.ts';

/** warrenctl calls it to learn the commands of plugins. */
export const listOperations: CoreOperation = {
  name: 'list_operations',
  group: 'Plugins',
  summary: 'Lists the operations that plugins have added to the node. Each one is a command',
  tag: 'management',
  isChange: false,
  fields: { verbose: { type: 'boolean', summary: 'Also shows the tag and the fields of each operation' } },
  run: ({ verbose }, { pluginOperations }) =>
    [...pluginOperations.values()].map(({ name, summary, tag, isChange, fields }) =>
      verbose === true ? { name, summary, tag, isChange, fields } : { name, summary },
    ),
};

export const coreOperations: readonly CoreOperation[] = [
  ...accessOperations,
  ...vhostOperations,
  ...queueOperations,
  ...streamOperations,
  transferLeadership,
  growToCount,
  dismissMessageLoss,
  listReplicaMoves,
  listOperations,
  listTasks,
  startLinks,
  forgetLinkQueue,
];

/**
 * Returns the part of an unchecked input that belongs into the audit log. Any field of a plugin may be a secret, so the
 * plugin chooses them.
 */
export function auditedInput({ name, fields = {} }: Operation, given: JsonObject): JsonObject {
  const isCore = coreOperations.some((operation) => operation.name === name);
  const audited = Object.entries(fields).filter(([, field]) => isCore || field.isAudited || field.type === 'vhost');
  return Object.fromEntries(audited.map(([key]) => [key, given[key] ?? null]));
}

/** Returns the operations that RunOperation and `/api/operations` offer, for a user or an operator (null). */
export function genericOperations(broker: BrokerOperations, user: ActingUser | null): readonly Operation[] {
  const core = coreOperations.filter(({ method }) => method === undefined);
  const bound = core.map(
    (operation): Operation => ({ ...operation, run: (input) => operation.run(input, broker, user) }),
  );
  return [...bound, ...broker.pluginOperations.values()];
}
