/** The time for which a node that hangs or is cut off is expected to return (replication rules 55 and 59). */

/**
 * After this silence, the node has ended: leaders confirm without it and release its consumers, and its exclusive queues
 * and those that are not durable are deleted.
 */
export const SILENCE_MS_MAX = 60_000;
