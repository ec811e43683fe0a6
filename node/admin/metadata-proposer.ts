/**
 * Proposes a metadata command for an admin operation, and converts failures to `AdminRefusal`.
 */

import type { Command, CommandReply } from '../../cluster/metadata/commands.ts';
import { type MetadataClient, MetadataUnavailable } from '../../cluster/metadata-client.ts';
import { AdminRefusal } from '../base/admin-refusal.ts';

/**
 * @throws AdminRefusal `unavailable` if the log accepts no changes at the moment, `invalid` if the command is refused
 */
export async function propose(metadata: MetadataClient, command: Command): Promise<CommandReply> {
  let reply: CommandReply;
  try {
    reply = await metadata.propose(command);
  } catch (error) {
    if (error instanceof MetadataUnavailable) throw new AdminRefusal('unavailable', error.message);
    throw error;
  }
  if (reply.type === 'refused') throw new AdminRefusal('invalid', reply.reason);
  return reply;
}
