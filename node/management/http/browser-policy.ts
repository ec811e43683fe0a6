/**
 * The rules for browsers: security headers, CORS, and the refusal of changes that a page of another site requests.
 * A browser adds a remembered password to such a request, so the login alone does not show the user's intent.
 *
 * Source: the Fetch standard (CORS protocol) and Fetch Metadata; RabbitMQ's settings `management.cors.*`.
 */
import type { IncomingMessage } from 'node:http';
import type { NodeConfig } from '../../config/config.ts';
import { ApiError } from '../route.ts';

type Headers = Readonly<Record<string, string>>;
type Request = Pick<IncomingMessage, 'method' | 'headers'>;

export interface BrowserPolicy {
  /** May contain `*`. */
  readonly allowedOrigins: readonly string[];
  readonly preflightSeconds: number;
  /** Configured headers. They replace the default headers and those of a route. */
  readonly headers: Headers;
}

export const DEFAULT_POLICY: BrowserPolicy = { allowedOrigins: [], preflightSeconds: 0, headers: {} };

const DEFAULT_HEADERS: Headers = {
  'cache-control': 'no-cache',
  'content-security-policy': "default-src 'none'; frame-ancestors 'none'",
  // With no-referrer, a browser would send `Origin: null` with the forms of our own pages.
  'referrer-policy': 'same-origin',
  vary: 'accept, accept-encoding, origin',
  'x-content-type-options': 'nosniff',
  'x-frame-options': 'DENY',
};

export function managementPolicy(values: NodeConfig): BrowserPolicy {
  const headers = Object.entries({
    'content-security-policy': values.managementCsp,
    'strict-transport-security': values.managementHsts,
    'x-content-type-options': values.managementContentTypeOptions,
    'x-frame-options': values.managementFrameOptions,
    'x-xss-protection': values.managementXssProtection,
  });
  return {
    allowedOrigins: values.managementCorsOrigins,
    preflightSeconds: values.managementCorsSeconds,
    headers: Object.fromEntries(headers.flatMap(([name, value]) => (value === null ? [] : [[name, value]]))),
  };
}

/** Returns the headers of a response. @param own those of the route */
export function responseHeaders(policy: BrowserPolicy, request: Request, own: Headers = {}): Headers {
  return { ...DEFAULT_HEADERS, ...own, ...corsHeaders(policy, request, own['allow']), ...policy.headers };
}

function corsHeaders(policy: BrowserPolicy, { method, headers }: Request, methods: string | undefined): Headers {
  const { origin } = headers;
  if (origin === undefined) return {};
  const isNamed = isNamedOrigin(policy, origin);
  if (!isNamed && !policy.allowedOrigins.includes('*')) return {};
  const allowed: Headers = isNamed
    ? { 'access-control-allow-origin': origin, 'access-control-allow-credentials': 'true' }
    : { 'access-control-allow-origin': '*' };
  if (method !== 'OPTIONS' || methods === undefined) return allowed;
  return {
    ...allowed,
    'access-control-allow-methods': methods,
    'access-control-allow-headers': headers['access-control-request-headers'] ?? '',
    'access-control-max-age': String(policy.preflightSeconds),
  };
}

/** Checks a request that changes something. @throws ApiError 403 */
export function checkOrigin(policy: BrowserPolicy, request: Request): void {
  if (!isCrossOrigin(request) || isNamedOrigin(policy, request.headers.origin ?? '')) return;
  // The origin `*` is safe only for requests that need a preflight: the browser then sends no remembered password.
  // The POST of a form needs no preflight.
  const hadPreflight =
    request.method !== 'POST' || /^application\/json(;[^,]*)?$/i.test(request.headers['content-type'] ?? '');
  if (hadPreflight && policy.allowedOrigins.includes('*')) return;
  const expected = 'expected an origin that is named in management.cors.allow_origins';
  throw new ApiError(403, 'forbidden', `a page of another site may not change anything: ${expected}`);
}

/**
 * Checks a GET that changes something. Any page can send one, for example for an image.
 * @throws ApiError 403
 */
export function checkOriginOfGet(policy: BrowserPolicy, request: Request): void {
  const { headers } = request;
  // A browser never adds these headers by itself. A page of another site needs a preflight to send them.
  if (headers['x-requested-with'] !== undefined || /^bearer /i.test(headers.authorization ?? '')) return;
  // Without HTTPS, only the Referer identifies the page. A page can suppress the Referer, but it cannot hide the
  // browser's User-Agent.
  const isUnlabelled = headers.origin === undefined && headers['user-agent']?.startsWith('Mozilla/') === true;
  const origin = isUnlabelled ? (/^https?:\/\/[^/]+/.exec(headers.referer ?? '')?.[0] ?? 'null') : headers.origin;
  if (!isCrossOrigin({ headers: { ...headers, origin } }) || isNamedOrigin(policy, headers.origin ?? '')) return;
  const expected = 'expected an origin that is named in management.cors.allow_origins, or the header X-Requested-With';
  throw new ApiError(403, 'forbidden', `a page of another site may not take messages: ${expected}`);
}

function isNamedOrigin({ allowedOrigins }: BrowserPolicy, origin: string): boolean {
  return origin !== '*' && allowedOrigins.includes(origin);
}

/**
 * Returns whether a page of another origin sent the request. Browsers send Sec-Fetch-Site only over HTTPS and to
 * localhost. Other programs send neither that header nor Origin.
 */
function isCrossOrigin({ headers }: Pick<Request, 'headers'>): boolean {
  const site = headers['sec-fetch-site'];
  if (site !== undefined) return site !== 'same-origin' && site !== 'none';
  if (headers.origin === undefined) return false;
  const host = headers.origin.replace(/^https?:\/\//, '');
  return host !== headers.host && host !== headers['x-forwarded-host'];
}
