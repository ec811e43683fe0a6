/** The answers to requests that are not published: a status, and an explanation in the JSON of the management API. */
import { STATUS_CODES } from 'node:http';
import type { Refusal, RefusalKind } from '../../broker/base/refusal.ts';

/** Maximum length of an explanation, which may quote the request. */
const REASON_LENGTH_MAX = 1000;

const STATUS_OF_KIND: Readonly<Partial<Record<RefusalKind, number>>> = {
  'not-found': 404,
  'access-refused': 403,
  'limit-reached': 429,
  unavailable: 503,
};

export class HttpRefusal extends Error {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;

  constructor(status: number, reason: string, headers: Readonly<Record<string, string>> = {}) {
    super(reason.slice(0, REASON_LENGTH_MAX));
    this.name = 'HttpRefusal';
    this.status = status;
    this.headers = status === 429 || status === 503 ? { 'retry-after': '1', ...headers } : headers;
  }

  get json(): string {
    const error = STATUS_CODES[this.status]?.toLowerCase().replaceAll(' ', '_');
    return `${JSON.stringify({ error, reason: this.message })}\n`;
  }
}

export function badRequest(reason: string): HttpRefusal {
  return new HttpRefusal(400, reason);
}

export function tooLarge(what: string, bytesMax: number, source: string): HttpRefusal {
  return new HttpRefusal(413, `${what} is too large, expected at most ${bytesMax} bytes (${source})`);
}

export function unauthorized(reason: string): HttpRefusal {
  return new HttpRefusal(401, reason, { 'www-authenticate': 'Basic realm=statelessd' });
}

export function httpRefusalOf({ kind, message }: Refusal): HttpRefusal {
  return new HttpRefusal(STATUS_OF_KIND[kind] ?? 400, message);
}
