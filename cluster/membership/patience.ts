/** Derives the other time-outs of a cluster from `cluster.node_timeout`, so that one setting adapts it to slow machines. */

/** The node time-out for which the time-outs of links and elections are chosen. */
const USUAL_NODE_TIMEOUT_MS = 1500;
/** A firewall may refuse connections for a moment. But after a crash, clients of the node's own queues wait this long. */
const PORT_CLOSED_MS = 500;

/** Returns how long the port of a node must stay closed before its process counts as ended. */
export function portClosedMsOf(nodeTimeoutMs: number): number {
  return PORT_CLOSED_MS * patienceOf(nodeTimeoutMs);
}

/** Returns the factor for these time-outs. They never shrink, because the intervals of signs of life are fixed. */
export function patienceOf(nodeTimeoutMs: number): number {
  return Math.max(1, nodeTimeoutMs / USUAL_NODE_TIMEOUT_MS);
}
