/** Clients for HTTP publishing: one that sends requests on kept connections, and one that sends arbitrary bytes. */
import { once } from 'node:events';
import { Agent, type IncomingHttpHeaders, request } from 'node:http';
import { connect, type Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import { setTimeout as pause } from 'node:timers/promises';
import { WAIT_MS_MAX, waitFor } from '../../../support/wait-for.ts';

const LOOPBACK = '127.0.0.1';
const RETRY_MS = 20;

export type Headers = Readonly<Record<string, string>>;

export interface Answer {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly text: string;
}

export function basic(user: string, password: string): string {
  return `Basic ${Buffer.from(`${user}:${password}`).toString('base64')}`;
}

export function pathOf(exchange: string, routingKey: string, vhost = '/'): string {
  return `/${[vhost, exchange === '' ? 'amq.default' : exchange, routingKey].map(encodeURIComponent).join('/')}`;
}

/** Sequential requests share one connection. Idle connections do not keep the process alive. */
export class HttpPublisher {
  private readonly host: string;
  private readonly port: number;
  private readonly authorization: string;
  private readonly agent = new Agent({ keepAlive: true });

  constructor(port: number, user = 'guest', password = 'guest', host = LOOPBACK) {
    this.host = host;
    this.port = port;
    this.authorization = basic(user, password);
  }

  /** Posts a raw body, unless `headers` has a content type of a form. Rejects if the connection fails. */
  post(path: string, body: string | Buffer, headers: Headers = {}): Promise<Answer> {
    return this.send('POST', path, body, headers);
  }

  send(method: string, path: string, body: string | Buffer = '', own: Headers = {}): Promise<Answer> {
    const { host, port, agent, authorization } = this;
    return new Promise((resolve, reject) => {
      const sent = request({ host, port, agent, method, path, headers: { authorization, ...own } }, (response) => {
        const { statusCode: status = 0, headers } = response;
        text(response).then((content) => resolve({ status, headers, text: content }), reject);
      });
      sent.on('error', reject).end(body);
    });
  }

  close(): void {
    this.agent.destroy();
  }
}

/**
 * Publishes a persistent message as an application should: after a failure, it repeats the request with the same
 * Idempotency-Key on the next node.
 */
export async function publishOnce(
  publishers: readonly HttpPublisher[],
  path: string,
  body: string | Buffer,
  key: string,
): Promise<void> {
  const untilMs = performance.now() + WAIT_MS_MAX;
  for (let attempt = 0; ; attempt++) {
    const publisher = publishers[attempt % publishers.length]!;
    // Expected: the node is down.
    const answer = await publisher.post(path, body, { 'idempotency-key': key }).catch(() => null);
    if (answer?.status === 204) return;
    const isTemporary = answer === null || answer.status === 429 || answer.status === 503;
    if (!isTemporary || performance.now() > untilMs) throw new Error(`${key} is not published: ${answer?.text}`);
    await pause(RETRY_MS);
  }
}

/** Returns the request line and the headers of a publish by guest. */
export function headOf(path: string, ...headers: readonly string[]): string {
  return [`POST ${path} HTTP/1.1`, 'host: a', `authorization: ${basic('guest', 'guest')}`, ...headers, '', ''].join(
    '\r\n',
  );
}

export class RawHttp {
  readonly socket: Socket;
  received = '';

  constructor(port: number, bytes: string | Buffer = '') {
    this.socket = connect({ host: LOOPBACK, port, noDelay: true });
    this.socket.on('data', (chunk) => {
      this.received += chunk;
    });
    this.socket.on('error', () => {}); // expected: the broker resets it
    this.socket.write(bytes);
  }

  get statuses(): number[] {
    return [...this.received.matchAll(/^HTTP\/1\.1 (\d+)/gm)].map(([, status]) => Number(status));
  }

  /** Waits for this number of answers, and returns their statuses. */
  async answers(count = 1): Promise<number[]> {
    await waitFor(() => this.statuses.length >= count || this.socket.closed);
    return this.statuses;
  }

  /** Waits until the broker has closed the connection, and returns the statuses of all answers. */
  async closed(): Promise<number[]> {
    if (!this.socket.closed) await once(this.socket, 'close').catch(() => {}); // expected: a reset
    return this.statuses;
  }
}
