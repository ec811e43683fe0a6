/**
 * Lets a queue delete itself from the metadata (queue.delete, auto-delete, x-expires). The command contains the queue's
 * id, so it never deletes a newer queue with the same name.
 */
import type { QueueDefinition } from '../../cluster/metadata/definitions.ts';
import { type MetadataClient, MetadataUnavailable } from '../../cluster/metadata-client.ts';
import type { EndedConnections } from './ended-connections.ts';
import type { QueueOwner } from './queue/context.ts';
import type { Queue } from './queue/queue.ts';

export class MetadataQueueOwner implements QueueOwner {
  private readonly metadata: MetadataClient;
  private readonly ended: EndedConnections;
  private readonly onNote: (text: string) => void;

  constructor(metadata: MetadataClient, ended: EndedConnections, onNote: (text: string) => void) {
    this.metadata = metadata;
    this.ended = ended;
    this.onNote = onNote;
  }

  requestDelete(
    queue: Queue,
    _reason: 'removed' | 'unused' | 'expired',
    onEnd: (failure: string | null) => void,
  ): void {
    void this.delete(queue, onEnd);
  }

  hasEnded(owner: QueueDefinition['owner']): boolean {
    return owner !== null && owner.connectionId !== null && this.ended.isEnding(owner.connectionId);
  }

  note(queue: Queue, text: string): void {
    const { name, vhost } = queue.definition;
    this.onNote(`queue '${name}' in vhost '${vhost}': ${text}`);
  }

  private async delete(queue: Queue, onEnd: (failure: string | null) => void): Promise<void> {
    const { vhost, name, id } = queue.definition;
    try {
      // `not-found` is a success: the queue was already deleted.
      const reply = await this.metadata.propose({ type: 'delete-queue', vhost, name, id });
      onEnd(reply.type === 'refused' ? reply.reason : null);
    } catch (error) {
      // Expected: the metadata is unavailable. Anything else is a bug.
      if (!(error instanceof MetadataUnavailable)) throw error;
      onEnd(error.message);
    }
  }
}
