/** Describes the WebSocket of a protocol, and decides which HTTP requests may open it. Source: RFC 6455, 4.2 and 10.2. */
import type { IncomingMessage } from 'node:http';

export interface WebSocketEndpoint {
  /** Prefix of its settings, for messages: `web_mqtt`. */
  readonly prefix: string;
  readonly path: string;
  /** In the order of preference. A client that offers sub-protocols must offer one of them. */
  readonly subProtocols: readonly string[];
  readonly isSubProtocolRequired: boolean;
  /** False allows only binary messages from the client. */
  readonly acceptsText: boolean;
  /** Allowed in addition to the host of the request. `*` allows all. */
  readonly origins: readonly string[];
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
  if (origin !== undefined && !isOriginAllowed(origin, headers.host ?? '', origins)) {
    return { status: 403, reason: `origin ${JSON.stringify(origin.slice(0, 200))} is not in ${prefix}.allow_origins` };
  }
  const offered = headers['sec-websocket-protocol']?.split(',') ?? [];
  if (offered.length === 0 && !endpoint.isSubProtocolRequired) return null;
  if (offered.some((name) => subProtocols.includes(name.trim()))) return null;
  return { status: 400, reason: `expected the sub-protocol ${subProtocols.join(' or ')}` };
}

/**
 * Returns whether an origin is configured or has the host name of the request. The port may differ, because pages
 * usually come from another port.
 */
function isOriginAllowed(origin: string, host: string, allowed: readonly string[]): boolean {
  if (allowed.some((entry) => entry === '*' || entry.replace(/\/$/, '').toLowerCase() === origin.toLowerCase()))
    return true;
  const name = hostNameOf(origin);
  return name !== null && name === hostNameOf(`http://${host}`);
}

/** Does not use `URL.canParse`: in optimised code, Node.js 20 accepts texts with it that `new URL` refuses. */
function hostNameOf(url: string): string | null {
  try {
    const { hostname } = new URL(url);
    return hostname === '127.0.0.1' || hostname === '[::1]' ? 'localhost' : hostname;
  } catch {
    return null; // expected: not a URL
  }
}
