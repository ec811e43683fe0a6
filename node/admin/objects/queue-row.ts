/** The source of the columns of a queue, and of its condition. */
import type { QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import type { EffectivePolicy } from '../../../cluster/metadata/policy-match.ts';
import type { MetadataView } from '../../../cluster/metadata-client.ts';
import type { LiveQueue } from '../../broker/queue/live-queue.ts';
import type { QueueStatus } from '../../broker/queue/queue.ts';
import type { QueueReplicas } from './replica-rows.ts';

/** The data for one row of the queue list. `status` is null if the queue's node does not answer. */
export interface QueueRow {
  readonly view: MetadataView;
  readonly definition: QueueDefinition;
  readonly queue: LiveQueue | null;
  readonly status: QueueStatus | null;
  /** The leader's node. */
  readonly nodeName: string;
  /** Computed when it is read. */
  readonly policies: EffectivePolicy;
  /** Null if the queue has no roster. */
  readonly replicas: QueueReplicas | null;
}
