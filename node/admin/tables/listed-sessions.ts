/**
 * Limits the sessions and links in the row of an AMQP 1.0 connection. A client can have thousands of links with long
 * names, and the row must fit into one message between nodes.
 */
import type { SessionStatus } from '../../broker/front-end/front-end.ts';

const SESSIONS_MAX = 1000;
/** Maximum size of the listed links of one connection, as JSON. It is enough for about 2,000 links. */
const LINK_BYTES_MAX = 512 * 1024;

export interface ListedSession extends SessionStatus {
  readonly omitted_links: number;
}

export function listedSessions(sessions: readonly SessionStatus[]): readonly ListedSession[] {
  let bytes = 0;
  const fits = (link: object): boolean => {
    if (bytes <= LINK_BYTES_MAX) bytes += Buffer.byteLength(JSON.stringify(link));
    return bytes <= LINK_BYTES_MAX;
  };
  const sorted = sessions.toSorted((a, b) => a.channel_number - b.channel_number);
  return sorted.slice(0, SESSIONS_MAX).map((session) => {
    const listed = {
      ...session,
      outgoing_links: session.outgoing_links.filter(fits),
      incoming_links: session.incoming_links.filter(fits),
    };
    return { ...listed, omitted_links: linkCount(session) - linkCount(listed) };
  });
}

/** Reads the column `sessions`. Returns null for a connection of another protocol. */
export function sessionsOf(cell: unknown): readonly ListedSession[] | null {
  return Array.isArray(cell) ? cell : null;
}

export function linkCount(session: SessionStatus): number {
  return session.incoming_links.length + session.outgoing_links.length;
}
