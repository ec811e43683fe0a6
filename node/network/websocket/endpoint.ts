/** Describes the WebSocket of a protocol, and decides which HTTP requests may open it. Source: RFC 6455, 4.2 and 10.2. */
import type { IncomingMessage } from 'node:http';
import { pageOriginOf } from '../page-origin.ts';

export interface WebSocketEndpoint {
  /** Prefix of its settings, for messages. */
  readonly prefix: string;
  readonly path: string;
  /** In the order of preference. A client that offers sub-protocols must offer one of them. */
  readonly subProtocols: readonly string[];
  readonly isSubProtocolRequired: boolean;
  /** False allows only binary messages from the client. */
  readonly acceptsText: boolean;
  /** Allowed in addition to the host of the request. `*` allows all. */
  readonly origins: readonly string[];
  /** The value of the header Strict-Transport-Security. */
  readonly hsts: string | null;
  readonly connectionsMax: number;
  readonly requestMs: number;
  readonly idleMs: number | null;
  readonly messageBytesMax: number;
  /** Size of the largest packet with which a client can log in. */
  readonly loginBytesMax: number;
}

export interface HttpRefusal {
  readonly status: number;
  readonly reason: string;
}

/** Returns null if the request may open a WebSocket. */
export function refusalOf(
  { url = '', headers }: Pick<IncomingMessage, 'url' | 'headers'>,
  endpoint: WebSocketEndpoint,
): HttpRefusal | null {
  const { prefix, path, origins, subProtocols } = endpoint;
  if (![path, `${path}/`].includes(url.split('?', 1)[0]!)) return { status: 404, reason: `expected the path ${path}` };
  // Version 8 of the protocol has its own name for the header.
  const origin = headers.origin ?? headers['sec-websocket-origin']?.toString();
  // Pages usually come from another port of the host, so that is allowed.
  if (origin !== undefined && !isConfigured(origin, origins) && pageOriginOf(headers, origin) === 'other') {
    const problem = `origin ${JSON.stringify(origin.slice(0, 200))} is not in ${prefix}.allow_origins`;
    return { status: 403, reason: `${problem}; a proxy must keep the header Host or set X-Forwarded-Host` };
  }
  const offered = headers['sec-websocket-protocol']?.split(',') ?? [];
  if (offered.length === 0 && !endpoint.isSubProtocolRequired) return null;
  if (offered.some((name) => subProtocols.includes(name.trim()))) return null;
  return { status: 400, reason: `expected the sub-protocol ${subProtocols.join(' or ')}` };
}

function isConfigured(origin: string, allowed: readonly string[]): boolean {
  return allowed.some((entry) => entry === '*' || entry.replace(/\/$/, '').toLowerCase() === origin.toLowerCase());
}
