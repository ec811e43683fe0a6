/** Restores the metadata of a backup. Every step can be repeated, and returns its notes for the operator. */
import type { Command } from '../../../cluster/metadata/commands.ts';
import { INTERNAL_QUEUE_PREFIX, isInternalQueue } from '../../../cluster/metadata/internal-queue.ts';
import { restoredSessions } from '../../../cluster/metadata/subscription-queue.ts';
import { plainTable } from '../../../proto/amqp091/plain-table.ts';
import { isObject } from '../../../proto/base/json.ts';
import type { DefinitionOperations } from '../definitions/definition-operations.ts';
import { reasonOf } from '../definitions/plan.ts';
import type { NodeParts } from '../node-parts.ts';
import type { Header, Row, SavedQueue } from './header.ts';

/** Number of commands that are proposed together. */
const PROPOSALS_MAX = 256;

/** Imports the definitions, all or none. @throws AdminRefusal */
export async function importDefinitions(
  { metadata: { view } }: NodeParts,
  operations: DefinitionOperations,
  saved: Header['definitions'],
): Promise<string[]> {
  const { policies = [] } = saved;
  const notes: string[] = [];
  const nodes = new Set<unknown>(Array.from(view.rows('nodes'), ({ name }) => name));
  const forTheseNodes = (policy: Row): Row => {
    const { definition, name, vhost } = policy;
    const named = isObject(definition) ? definition['ha-params'] : null;
    if (!isObject(definition) || !Array.isArray(named) || named.every((node) => nodes.has(node))) return policy;
    notes.push(`policy '${name}' in vhost '${vhost}' names other nodes, and asks for any ${named.length} instead`);
    return { ...policy, definition: { ...definition, 'ha-mode': 'exactly', 'ha-params': named.length } };
  };
  const definitions = { ...saved, policies: policies.map(forTheseNodes) };
  const skipped = (await operations.import(JSON.stringify(definitions))) ?? [];
  return [...notes, ...skipped.map((line) => `left out: ${line}`)];
}

/** Declares a queue that the definitions lack, or that has expired since their import. @throws AdminRefusal, Refusal */
export async function declareQueue(
  { broker }: NodeParts,
  operations: DefinitionOperations,
  queue: SavedQueue,
): Promise<void> {
  const { vhost, name, type, isAutoDelete, exchange } = queue;
  if (isInternalQueue(queue)) {
    const table = queue.arguments.filter(([key]) => key !== 'x-queue-type');
    await broker.internalQueues.declare(vhost, name.slice(INTERNAL_QUEUE_PREFIX.length), table, exchange);
  } else {
    const row = { vhost, name, type, auto_delete: isAutoDelete, arguments: plainTable(queue.arguments) };
    await operations.import(JSON.stringify({ queues: [row] }));
  }
}

/** Adds what must wait for the messages: persistent sessions, shovels and federation. @throws MetadataUnavailable */
export async function activate(
  { metadata, nodeId, incarnation, time }: NodeParts,
  header: Pick<Header, 'sessions' | 'parameters'>,
): Promise<string[]> {
  const commands: Command[] = [
    ...restoredSessions(metadata.view, header.sessions, { nodeId, incarnation, connectionId: null }, time.nowMs()),
    ...header.parameters.map((parameter) => ({ type: 'put-parameter', parameter }) as const),
  ];
  const notes = new Set<string>();
  while (commands.length > 0) {
    const replies = await Promise.all(commands.splice(0, PROPOSALS_MAX).map((command) => metadata.propose(command)));
    for (const reply of replies) {
      if (reply.type === 'refused' || reply.type === 'not-found') notes.add(`left out: ${reasonOf(reply)}`);
    }
  }
  return [...notes];
}
