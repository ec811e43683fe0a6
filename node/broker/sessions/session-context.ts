/**
 * The parts of the broker that all sessions share, and helpers for declarations. Contains no state of a single client.
 */
import type { Command, CommandReply, Placement } from '../../../cluster/metadata/commands.ts';
import type { QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import { type MetadataClient, MetadataUnavailable } from '../../../cluster/metadata-client.ts';
import type { CacheBudget } from '../../../proto/base/collections/cache-budget.ts';
import type { AlarmBoard } from '../alarms/alarm-board.ts';
import { Refusal } from '../base/refusal.ts';
import type { ClientMemory } from '../front-end/client-memory.ts';
import type { ClientEvents } from '../front-end/front-end.ts';
import type { MessageStamp } from '../front-end/message-stamp.ts';
import type { ReplyDirectory } from '../front-end/reply-to.ts';
import type { PublisherContext } from '../publishing/publish.ts';
import type { Vhost } from '../topology/vhost.ts';
import type { ChannelLimits } from './channel-limits.ts';
import type { Churn } from './churn.ts';
import type { EndedConnections } from './ended-connections.ts';
import type { NodeLimits } from './node-limits.ts';

export interface NewQueuePlacement {
  /** Chooses the replicas of a new queue. Null means that it lives on `nodeId` only and is not replicated. */
  ofNew(queue: QueueDefinition, nodeId: string): Placement | null;
}

export interface SessionContext extends PublisherContext {
  readonly nodeId: string;
  readonly incarnation: number;
  readonly metadata: MetadataClient;
  readonly placement: NewQueuePlacement | null;
  readonly replies: ReplyDirectory;
  readonly clientMemory: ClientMemory;
  readonly alarms: Pick<AlarmBoard, 'isMemoryCritical'>;
  /** Applies in vhosts that have no default of their own. */
  readonly defaultQueueType: string;
  /** Returns true if this quorum queue may be declared again as a classic one. */
  readonly isRedeclarationRelaxed: (queueId: number) => boolean;
  /** The exchange whose topic permissions protect the queues of MQTT sessions. */
  readonly sessionExchange: string;
  /** False if only the ways into `sessionExchange` need a topic permission (`declare/ways-in.ts`). */
  readonly checksIndirectTopics: boolean;
  readonly nodeLimits: NodeLimits;
  readonly channelLimits: ChannelLimits;
  readonly ended: EndedConnections;
  readonly churn: Churn;
  readonly events: ClientEvents;
  readonly stamp: MessageStamp | null;
  readonly caches: CacheBudget;
  readonly random: (bytes: number) => Buffer;
}

/**
 * Checks that there is enough memory for a new long-lived object.
 * @throws Refusal unavailable if memory is critically low
 */
export function checkRoom(context: SessionContext, what: string): void {
  if (!context.alarms.isMemoryCritical) return;
  throw new Refusal('unavailable', `low on memory: no ${what} until some is freed`);
}

/** Proposes a command to the metadata log. @throws Refusal unavailable if the log accepts no changes */
export async function propose(context: SessionContext, command: Command): Promise<CommandReply> {
  if (command.type.startsWith('declare-')) checkRoom(context, command.type.replace('declare-', 'new '));
  try {
    return await context.metadata.propose(command);
  } catch (error) {
    // MetadataUnavailable is expected (no majority, full disk, shutdown). Any other error is a bug.
    if (error instanceof MetadataUnavailable) throw new Refusal('unavailable', error.message);
    throw error;
  }
}

/**
 * Returns the vhost with this name.
 * @throws Refusal not-found if the vhost was deleted. Its connections are then being closed.
 */
export function vhostOf(context: SessionContext, name: string): Vhost {
  const vhost = context.topology.vhosts.get(name);
  if (vhost === undefined) throw new Refusal('not-found', `vhost ${name} not found`);
  return vhost;
}
