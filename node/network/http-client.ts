/**
 * Requests to other servers, over HTTP or verified TLS. Connections are kept open between requests. Answers are
 * short texts; a longer one is an error. Redirects are followed within the origin, because requests contain secrets.
 */
import * as http from 'node:http';
import * as https from 'node:https';
import { type ConnectionOptions, connect as connectTls } from 'node:tls';
import { errorText } from '../../proto/base/text/error-text.ts';
import { fileText } from '../../proto/base/text/file-text.ts';
import type { TlsClientOptions } from '../config/settings/tls-client.ts';
import { checkSupported, secureOptions } from './tls/secure-options.ts';

export interface HttpLimits {
  readonly connectionTimeoutMs: number;
  /** Time limit from the start of the request to the end of the response. */
  readonly requestTimeoutMs: number;
  readonly bytesMax: number;
  /** Replaces `CONNECTIONS_MAX`. */
  readonly connectionsMax?: number;
}

export interface HttpRequest {
  readonly method: 'GET' | 'PUT' | 'POST' | 'DELETE';
  readonly url: URL;
  /** The encoded form; null for a request without a body. */
  readonly body: string | null;
  /** Headers to send instead of the default headers for a form. */
  readonly headers?: Readonly<Record<string, string>>;
}

export interface HttpAnswer {
  readonly status: number;
  readonly text: string;
  readonly location: string | null;
  /** The pause that the server asks for with `Retry-After`. */
  readonly retryAfterMs?: number;
}

/** Maximum number of connections to one server. Further requests wait. */
export const CONNECTIONS_MAX = 50;
const REDIRECTS_MAX = 5;

export class HttpClient {
  private readonly limits: HttpLimits;
  private readonly plainAgent: http.Agent;
  private readonly secureAgent: https.Agent;

  /** @throws Error for a TLS option that can't be obeyed */
  constructor(tls: TlsClientOptions, limits: HttpLimits) {
    checkSupported(tls);
    this.limits = limits;
    const pool = {
      keepAlive: true,
      maxSockets: limits.connectionsMax ?? CONNECTIONS_MAX,
      maxFreeSockets: CONNECTIONS_MAX,
    };
    this.plainAgent = new http.Agent(pool);
    this.secureAgent = new https.Agent(pool);
    // The files are read for each connection, so that renewed certificates need no restart.
    this.secureAgent.createConnection = (target, onCreated) => {
      secureOptions(tls)
        .then((options) => connectTls({ ...(target as ConnectionOptions), ...options }))
        .then(
          (socket) => onCreated?.(null, socket),
          (fault) => onCreated?.(fault, undefined as never), // the type of Node.js requires a socket
        );
      return undefined;
    };
  }

  /** @throws Error with one line that says what failed, without the URL's parameters */
  async send(request: HttpRequest): Promise<HttpAnswer> {
    const isSecure = request.url.protocol === 'https:';
    const agent = isSecure ? this.secureAgent : this.plainAgent;
    const where = `${request.url.origin}${request.url.pathname}`;
    let { url } = request;
    for (let count = 0; count <= REDIRECTS_MAX; count++) {
      const answer = await this.exchange({ ...request, url }, agent, isSecure);
      // The request is repeated unchanged, because a GET in place of a POST would not contain the question.
      const isRedirect =
        [301, 302, 307, 308].includes(answer.status) || (answer.status === 303 && request.method === 'GET');
      const next = isRedirect && answer.location !== null ? URL.parse(answer.location, url.href) : null;
      if (next === null) return answer;
      if (next.origin !== url.origin) {
        throw new Error(`${where} redirects to ${next.origin}, expected the same origin: configure the new URL`);
      }
      url = next;
    }
    throw new Error(`${where}: more than ${REDIRECTS_MAX} redirects`);
  }

  private exchange(request: HttpRequest, agent: http.Agent, isSecure: boolean): Promise<HttpAnswer> {
    const { connectionTimeoutMs, requestTimeoutMs, bytesMax } = this.limits;
    const { method, url, body } = request;
    const headers = request.headers ?? (body === null ? {} : { 'content-type': 'application/x-www-form-urlencoded' });
    return new Promise((resolve, reject) => {
      const open = isSecure ? https.request : http.request;
      const sent = open(url, { method, agent, headers }, (response) => {
        const parts: Buffer[] = [];
        let bytes = 0;
        response.on('data', (part: Buffer) => {
          bytes += part.length;
          parts.push(part);
          if (bytes > bytesMax) fail(new Error(`the answer is longer than ${bytesMax} bytes`));
        });
        response.on('error', fail);
        response.on('end', () => {
          clearTimeout(timer);
          const text = fileText(Buffer.concat(parts));
          const { statusCode: status = 0, headers: given } = response;
          resolve({ status, text, location: given.location ?? null, ...retryAfterOf(given) });
        });
      });
      const timer = setTimeout(() => fail(new Error(`no answer within ${requestTimeoutMs} ms`)), requestTimeoutMs);
      let hasFailed = false;
      const fail = (error: NodeJS.ErrnoException): void => {
        if (hasFailed) return;
        hasFailed = true;
        clearTimeout(timer);
        sent.destroy();
        // The server may close an idle connection just when it is reused. The number of retries is limited, because
        // each one discards an idle connection.
        if (sent.reusedSocket && error.code === 'ECONNRESET') resolve(this.exchange(request, agent, isSecure));
        else reject(new Error(`${url.origin}${url.pathname}: ${errorText(error)}`, { cause: error }));
      };
      sent.on('error', fail);
      sent.on('socket', (socket) => {
        if (!socket.connecting) return;
        const late = new Error(`no connection within ${connectionTimeoutMs} ms`);
        const connecting = setTimeout(() => sent.destroy(late), connectionTimeoutMs);
        socket.once('connect', () => clearTimeout(connecting));
        socket.once('close', () => clearTimeout(connecting));
      });
      sent.end(body ?? undefined);
    });
  }
}

/** The header has seconds or a date. A date is compared with the server's own clock, if the answer has that. */
function retryAfterOf({ 'retry-after': text = '', date = '' }: http.IncomingHttpHeaders): { retryAfterMs?: number } {
  const retryAfterMs = /^\d+$/.test(text) ? 1000 * Number(text) : Date.parse(text) - (Date.parse(date) || Date.now());
  return retryAfterMs > 0 ? { retryAfterMs } : {};
}
