/**
 * The rules for browsers: security headers, CORS, and the refusal of changes that a page of another site requests.
 * A browser adds a remembered password to such a request, so the login alone does not show the user's intent.
 *
 * Source: the Fetch standard (CORS protocol) and Fetch Metadata; RabbitMQ's settings `management.cors.*`.
 */
import type { IncomingMessage } from 'node:http';
import { pageOriginOf } from '../network/page-origin.ts';
import { ApiError } from './route.ts';

type Headers = Readonly<Record<string, string>>;
type Request = Pick<IncomingMessage, 'method' | 'headers'>;

export interface BrowserPolicy {
  /** May contain `*`. */
  readonly allowedOrigins: readonly string[];
  readonly preflightSeconds: number;
  /** Configured headers. They replace the default headers and those of a route. */
  readonly headers: Headers;
  /** True if the answer to OPTIONS has no header `Allow`. */
  readonly hidesAllow?: boolean;
}

export const DEFAULT_POLICY: BrowserPolicy = { allowedOrigins: [], preflightSeconds: 0, headers: {} };

/** Sent by the web UI. Its value is `encoded-slash` if the path of the request has `%2F`. */
export const UI_HEADER = 'x-warren-ui';
/** Headers that only scripts add. RabbitMQ's web UI sends X-Vhost with its uploads. */
const SCRIPT_HEADERS = [UI_HEADER, 'x-requested-with', 'x-vhost'];

const DEFAULT_HEADERS: Headers = {
  'cache-control': 'no-cache',
  'content-security-policy': "default-src 'none'; frame-ancestors 'none'",
  // With no-referrer, a browser would send `Origin: null` with the forms of our own pages.
  'referrer-policy': 'same-origin',
  vary: 'accept, accept-encoding, origin',
  'x-content-type-options': 'nosniff',
  'x-frame-options': 'DENY',
};

/** Returns the headers of a response. @param own those of the route */
export function responseHeaders(policy: BrowserPolicy, request: Request, own: Headers = {}): Headers {
  const { allow, ...others } = own;
  const shown = policy.hidesAllow === true && request.method === 'OPTIONS' ? others : own;
  return { ...DEFAULT_HEADERS, ...shown, ...corsHeaders(policy, request, allow), ...policy.headers };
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
  const { headers } = request;
  if (pageOriginOf(headers, headers.origin) === 'own' || isNamedOrigin(policy, headers.origin ?? '')) return;
  // Such a request comes from another page only if a preflight has allowed it. With the origin `*`, the browser then
  // sends no remembered password. Without Sec-Fetch-Site, this is also how an own page behind a proxy is recognised.
  const trustsPreflight = policy.allowedOrigins.includes('*') || headers['sec-fetch-site'] === undefined;
  if (trustsPreflight && needsPreflight(request)) return;
  throw refusal('change anything', '');
}

/**
 * Checks a GET that changes something. Any page can send one, for example for an image.
 * @throws ApiError 403
 */
export function checkOriginOfGet(policy: BrowserPolicy, request: Request): void {
  const { headers } = request;
  if (needsPreflight(request) || isNamedOrigin(policy, headers.origin ?? '')) return;
  // Without HTTPS, only the Referer identifies the page. A page can suppress the Referer, but it cannot hide the
  // browser's User-Agent.
  const isUnlabelled = headers.origin === undefined && headers['user-agent']?.startsWith('Mozilla/') === true;
  if (pageOriginOf(headers, isUnlabelled ? (headers.referer ?? 'null') : headers.origin) === 'own') return;
  throw refusal('take messages', ', or the header X-Requested-With');
}

function refusal(action: string, alternative: string): ApiError {
  const expected = `expected an origin that is named in management.cors.allow_origins${alternative}`;
  const hint = 'a proxy must keep the header Host or set X-Forwarded-Host';
  return new ApiError(403, 'forbidden', `a page of another site may not ${action}: ${expected}; ${hint}`);
}

function isNamedOrigin({ allowedOrigins }: BrowserPolicy, origin: string): boolean {
  return origin !== '*' && allowedOrigins.includes(origin);
}

/** Returns whether a browser would ask the server before it sends this request for a page of another origin. */
function needsPreflight({ method, headers }: Request): boolean {
  return (
    method === 'PUT' ||
    method === 'DELETE' ||
    SCRIPT_HEADERS.some((name) => headers[name] !== undefined) ||
    /^bearer /i.test(headers.authorization ?? '') ||
    /^application\/json(;[^,]*)?$/i.test(headers['content-type'] ?? '')
  );
}

/**
 * Refuses a request of the web UI whose `%2F` a proxy has decoded. Its path would name another object: a purge of the
 * queue `q` in the virtual host `/` would delete the queue `contents` in the virtual host `q`.
 * @throws ApiError 400
 */
export function checkEncodedSlashes({ url = '', headers }: Pick<IncomingMessage, 'url' | 'headers'>): void {
  if (headers[UI_HEADER] !== 'encoded-slash' || /^[^?]*%2f/i.test(url)) return;
  const remedy = 'With nginx, remove the path after the address in proxy_pass, and set management.path_prefix.';
  throw new ApiError(
    400,
    'bad_request',
    `A proxy has decoded %2F in the path, so names with a slash do not work. ${remedy}`,
  );
}
