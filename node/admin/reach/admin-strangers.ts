/** The limits that all ports of the admin service share. */
import type { StrangerBounds } from '../../../cluster/transport/peer/guarded-listener.ts';

/**
 * Limits for unauthenticated connections. They are high enough for a client that reconnects with fifty concurrent
 * calls. Each of these calls presents an outdated token and then asks for a challenge.
 */
export const adminStrangers: StrangerBounds = {
  connectionsMax: 64,
  provingMs: 30_000,
  streamsMax: 100,
  bytesMax: 32 * 1024,
};
