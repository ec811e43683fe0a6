/**
 * Requests to the servers of backends, over HTTP or verified TLS. Connections are kept open between requests. Answers are
 * short texts; a longer one is an error.
 */
import { readFile } from 'node:fs/promises';
import * as http from 'node:http';
import * as https from 'node:https';
import type { SecureContextOptions } from 'node:tls';
import type { TlsClientOptions } from '../../config/settings/tls-client.ts';
import { messageOf } from './backend.ts';

export interface HttpLimits {
  readonly connectionTimeoutMs: number;
  /** Time limit from the start of the request to the end of the response. */
  readonly requestTimeoutMs: number;
  readonly bytesMax: number;
}

export interface HttpRequest {
  readonly method: 'GET' | 'POST';
  readonly url: URL;
  /** The encoded form; null for a request without a body. */
  readonly body: string | null;
  /** Headers to send instead of the default headers for a form. */
  readonly headers?: Readonly<Record<string, string>>;
}

export interface HttpAnswer {
  readonly status: number;
  readonly text: string;
}

/** Maximum number of connections to one server. Further requests wait. */
const CONNECTIONS_MAX = 50;

export class HttpClient {
  private readonly tls: TlsClientOptions;
  private readonly limits: HttpLimits;
  private readonly plainAgent = new http.Agent({ keepAlive: true, maxSockets: CONNECTIONS_MAX });
  private secureAgent: https.Agent | null = null;

  constructor(tls: TlsClientOptions, limits: HttpLimits) {
    this.tls = tls;
    this.limits = limits;
  }

  /** @throws Error with one line that says what failed, without the URL's parameters */
  async send(request: HttpRequest): Promise<HttpAnswer> {
    const isSecure = request.url.protocol === 'https:';
    if (isSecure && this.secureAgent === null) {
      const options = await secureOptions(this.tls);
      this.secureAgent ??= new https.Agent({ keepAlive: true, maxSockets: CONNECTIONS_MAX, ...options });
    }
    return this.exchange(request, (isSecure ? this.secureAgent : null) ?? this.plainAgent, isSecure);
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
          resolve({ status: response.statusCode ?? 0, text: Buffer.concat(parts).toString('utf8') });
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
        else reject(new Error(`${url.origin}${url.pathname}: ${messageOf(error)}`, { cause: error }));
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

/** @throws Error for a file that cannot be read */
export async function secureOptions(tls: TlsClientOptions): Promise<
  SecureContextOptions & {
    readonly rejectUnauthorized: boolean;
    readonly servername?: string;
    readonly checkServerIdentity?: () => undefined;
  }
> {
  const [ca, cert, key] = await Promise.all([tls.caFile, tls.certFile, tls.keyFile].map(readIfSet));
  return {
    rejectUnauthorized: tls.isVerified,
    ...(ca === undefined ? {} : { ca }),
    ...(cert === undefined ? {} : { cert }),
    ...(key === undefined ? {} : { key }),
    ...(tls.keyPassword === null ? {} : { passphrase: tls.keyPassword.expose() }),
    ...(tls.serverName === null ? {} : { servername: tls.serverName }),
    ...(tls.isHostVerified ? {} : { checkServerIdentity: () => undefined }),
  };
}

function readIfSet(file: string | null): Promise<Buffer | undefined> {
  return file === null ? Promise.resolve(undefined) : readFile(file);
}
