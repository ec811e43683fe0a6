/** A client of the management API, and a node inside the test process that serves it. */
import assert from 'node:assert/strict';
import { type StartedNode, type StartNodeOptions, startNode } from '../../../../node/index.ts';

export interface ApiResponse {
  readonly status: number;
  readonly headers: Headers;
  readonly text: string;
  /** The parsed body, or null if it is not JSON. */
  // biome-ignore lint/suspicious/noExplicitAny: the assertions of the test check the shape
  readonly json: any;
}

export class ApiClient {
  readonly port: number;
  readonly host: string;
  private readonly authorization: string;

  constructor(port: number, user = 'guest', password = 'guest', host = '127.0.0.1') {
    this.port = port;
    this.host = host;
    this.authorization = `Basic ${Buffer.from(`${user}:${password}`).toString('base64')}`;
  }

  /** Returns a client of the same node that logs in as another user. */
  as(user: string, password: string): ApiClient {
    return new ApiClient(this.port, user, password, this.host);
  }

  /** Sends a request. A string is sent as it is, any other body as JSON. */
  async request(
    method: string,
    path: string,
    body?: unknown,
    headers: Readonly<Record<string, string>> = {},
  ): Promise<ApiResponse> {
    const response = await fetch(`http://${this.host}:${this.port}${path}`, {
      method,
      headers: { authorization: this.authorization, 'content-type': 'application/json', ...headers },
      body: body === undefined ? null : typeof body === 'string' ? body : JSON.stringify(body),
      redirect: 'manual',
    });
    const text = await response.text();
    const isJson = text !== '' && response.headers.get('content-type')?.includes('json') === true;
    return { status: response.status, headers: response.headers, text, json: isJson ? JSON.parse(text) : null };
  }

  /** Sends a request that must succeed, and returns the parsed body. */
  async ok(method: string, path: string, body?: unknown): Promise<ApiResponse['json']> {
    const { status, text, json } = await this.request(method, path, body);
    assert.ok(status >= 200 && status < 300, `${method} ${path}: ${status} ${text}`);
    return json;
  }
}

export interface ApiNode {
  readonly node: StartedNode;
  readonly api: ApiClient;
  readonly amqpUrl: string;
}

/** Starts a node with the management API on a free port. The node stops when the test ends. */
export async function startApiNode(
  context: { after(cleanUp: () => Promise<void>): void },
  options: StartNodeOptions = {},
): Promise<ApiNode> {
  const config = { 'management.tcp.port': 0, 'management.tcp.ip': '127.0.0.1', ...options.config };
  const node = await startNode({ ...options, config });
  context.after(() => node.stop());
  assert.ok(node.ports.management !== null);
  return { node, api: new ApiClient(node.ports.management), amqpUrl: `amqp://127.0.0.1:${node.ports.amqp}` };
}
