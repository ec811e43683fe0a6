/**
 * Counts the connections, channels and queues that were created and closed on this node since its start. Statistics
 * read the numbers.
 */
export class Churn {
  connectionsCreated = 0;
  connectionsClosed = 0;
  channelsCreated = 0;
  channelsClosed = 0;
  /** Declarations by clients, including those of existing queues. Passive declarations do not count. */
  queuesDeclared = 0;
  /** Queues that this node led when they were created or deleted. */
  queuesCreated = 0;
  queuesDeleted = 0;
}
