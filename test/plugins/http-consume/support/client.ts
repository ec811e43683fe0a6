/** A client for consuming over HTTP: event streams, long polls and acknowledgements for one queue on one node. */
import assert from 'node:assert/strict';
import { type IncomingMessage, request } from 'node:http';
import { text } from 'node:stream/consumers';
import { eventually, waitFor } from '../../../support/wait-for.ts';
import { ApiClient, type ApiResponse } from '../../management/support/api.ts';

type Headers = Readonly<Record<string, string>>;
type Query = Readonly<Record<string, string | number>>;

export interface HttpMessage {
  readonly token: string;
  readonly routing_key: string;
  readonly payload: string;
  readonly payload_encoding: 'string' | 'base64';
  readonly redelivered: boolean;
  readonly properties: Readonly<Record<string, unknown>>;
}

export interface Login {
  readonly host?: string;
  readonly vhost?: string;
  readonly user?: string;
  readonly password?: string;
}

export class ConsumeClient {
  readonly api: ApiClient;
  readonly path: string;
  readonly authorization: string;

  /** @param port of the management API */
  constructor(port: number, queue: string, { host, vhost = '/', user = 'guest', password = 'guest' }: Login = {}) {
    this.api = new ApiClient(port, user, password, host);
    this.path = `/api/consume/${encodeURIComponent(vhost)}/${encodeURIComponent(queue)}`;
    this.authorization = `Basic ${Buffer.from(`${user}:${password}`).toString('base64')}`;
  }

  /** Resolves when the headers of the response have arrived. Nothing of its body is read. */
  open(query: Query = {}, headers: Headers = {}): Promise<IncomingMessage> {
    const all = { authorization: this.authorization, accept: 'text/event-stream', ...headers };
    const options = { host: this.api.host, port: this.api.port, path: this.url(query), headers: all, agent: false };
    return new Promise((resolve, reject) => request(options, resolve).on('error', reject).end());
  }

  /** Opens an event stream, which must succeed. */
  async stream(query: Query = {}, headers: Headers = {}): Promise<EventStream> {
    const response = await this.open(query, headers);
    if (response.statusCode !== 200) assert.fail(`${response.statusCode} ${await text(response)}`);
    return new EventStream(response);
  }

  tryPoll(query: Query = {}, headers: Headers = {}): Promise<ApiResponse> {
    return this.api.request('GET', this.url(query), undefined, headers);
  }

  /** Sends a long poll, which must succeed. */
  poll(query: Query = {}): Promise<HttpMessage[]> {
    return this.api.ok('GET', this.url({ wait: 60, ...query }));
  }

  ack(...messages: readonly Pick<HttpMessage, 'token'>[]): Promise<ApiResponse> {
    return this.api.request('POST', `${this.path}/ack`, { tokens: messages.map(({ token }) => token) });
  }

  nack(requeue: boolean, ...messages: readonly Pick<HttpMessage, 'token'>[]): Promise<ApiResponse> {
    return this.api.request('POST', `${this.path}/nack`, { requeue, tokens: messages.map(({ token }) => token) });
  }

  /**
   * Acknowledges the messages, and retries while a node does not answer. Returns 204, or 410 if a token is no longer
   * valid.
   */
  async ackPatiently(...messages: readonly Pick<HttpMessage, 'token'>[]): Promise<number> {
    let status = 0;
    await eventually(true, async () => {
      ({ status } = await this.ack(...messages));
      return status !== 503;
    });
    return status;
  }

  private url(query: Query): string {
    const pairs = Object.entries(query).map(([name, value]) => `${name}=${encodeURIComponent(value)}`);
    return `${this.path}?${pairs.join('&')}`;
  }
}

/** Reads server-sent events as they arrive. Unlike an EventSource, it does not reconnect. */
export class EventStream {
  readonly response: IncomingMessage;
  /** The messages that were not taken yet. */
  readonly messages: HttpMessage[] = [];
  lastEventId = '';
  commentCount = 0;
  isClosed = false;
  /** The data of the event `end`. */
  private end: { readonly error: string; readonly reason: string } | null = null;
  private type = 'message';

  constructor(response: IncomingMessage) {
    this.response = response;
    // `node:readline` would also end a line at U+2028, which an event stream does not.
    let rest = '';
    response.setEncoding('utf8').on('data', (part: string) => {
      const lines = part.split('\n');
      lines[0] = rest + lines[0];
      rest = lines.pop()!;
      for (const line of lines) this.onLine(line);
    });
    response.on('error', () => {}); // the connection was cut, and 'close' follows
    response.on('close', () => {
      this.isClosed = true;
    });
  }

  /** Waits for the next `count` messages. Returns fewer if the stream closes first. */
  async take(count: number): Promise<HttpMessage[]> {
    await waitFor(() => this.messages.length >= count || this.isClosed);
    return this.messages.splice(0, count);
  }

  async next(): Promise<HttpMessage> {
    const [message] = await this.take(1);
    return message ?? assert.fail(`the stream has ended: ${JSON.stringify(this.end)}`);
  }

  /** Waits until the stream has closed. Returns the reason that the node gave, or null. */
  async ended(): Promise<EventStream['end']> {
    await waitFor(() => this.isClosed);
    return this.end;
  }

  close(): void {
    this.response.destroy();
  }

  private onLine(line: string): void {
    const colon = line.indexOf(':');
    const [name, value] = [line.slice(0, colon), line.slice(colon + 2)];
    if (line === '') this.type = 'message';
    else if (name === '') this.commentCount++;
    else if (name === 'id') this.lastEventId = value;
    else if (name === 'event') this.type = value;
    else if (name === 'data' && this.type === 'message') this.messages.push(JSON.parse(value));
    else if (name === 'data' && this.type === 'end') this.end = JSON.parse(value);
  }
}

export function bodyOf({ payload, payload_encoding }: HttpMessage): Buffer {
  return Buffer.from(payload, payload_encoding === 'string' ? 'utf8' : 'base64');
}

/** Returns the payloads. A `!` is appended to the payload of a redelivered message. */
export function seen(messages: readonly HttpMessage[]): string[] {
  return messages.map(({ payload, redelivered }) => `${payload}${redelivered ? '!' : ''}`);
}
