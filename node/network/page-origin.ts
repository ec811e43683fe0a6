/**
 * Finds out from which page a browser has sent a request, for the HTTP API and for WebSockets. A page cannot set the
 * headers that are read here, except those of proxies, for which it needs the server's consent in a CORS preflight.
 *
 * Source: Fetch Metadata, RFC 6454 (Origin), RFC 7239 (Forwarded).
 */
import type { IncomingHttpHeaders } from 'node:http';

/**
 * `own`: a page of the address that was requested, or a program that is not a browser. `same-host`: a page on another
 * port of that host. `other`: any other page, or an own page behind a proxy that does not transmit the address.
 */
export type PageOrigin = 'own' | 'same-host' | 'other';

/**
 * Browsers send Sec-Fetch-Site only over HTTPS and to localhost, and not all of them send it with WebSockets. Without
 * it, the origin is compared with the requested address.
 */
export function pageOriginOf(headers: IncomingHttpHeaders, origin: string | undefined): PageOrigin {
  const site = headers['sec-fetch-site'];
  if (site === 'same-origin' || site === 'none') return 'own';
  if (origin === undefined) return site === undefined ? 'own' : 'other';
  const page = URL.parse(origin);
  if (page === null) return 'other';
  let result: PageOrigin = 'other';
  for (const host of requestedHosts(headers)) {
    const requested = URL.parse(`${page.protocol === 'https:' ? 'https' : 'http'}://${host}`);
    if (requested === null || canonicalName(requested) !== canonicalName(page)) continue;
    // nginx's variable $host has no port.
    const isSamePort = requested.port === page.port || !/:\d+$/.test(host);
    if (site === undefined && requested.hostname === page.hostname && isSamePort) return 'own';
    result = 'same-host';
  }
  return result;
}

/** Returns the header Host, and the hosts that proxies have replaced in it. */
function requestedHosts(headers: IncomingHttpHeaders): readonly string[] {
  const forwarded = (headers.forwarded ?? '').matchAll(/(?:^|[;,])\s*host="?([^";,]+)/gi);
  const hosts = [headers.host ?? '', ...String(headers['x-forwarded-host'] ?? '').split(',')];
  return [...hosts, ...Array.from(forwarded, ([, host = '']) => host)].map((host) => host.trim()).filter(Boolean);
}

function canonicalName({ hostname }: URL): string {
  return hostname === '127.0.0.1' || hostname === '[::1]' ? 'localhost' : hostname;
}
