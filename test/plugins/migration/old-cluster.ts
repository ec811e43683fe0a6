/**
 * An old broker of three nodes, inside the test process. One Warren node holds the data. Each "node" is a set of ports in
 * front of it, whose API answers like a member of a RabbitMQ cluster.
 */
import { once } from 'node:events';
import { createServer as createHttpServer } from 'node:http';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import type { TestContext } from 'node:test';
import type { StartNodeOptions } from '../../../node/index.ts';
import { type ApiNode, startApiNode } from '../management/support/api.ts';

export interface OldNode {
  name: string;
  readonly ports: Record<'http' | 'amqp' | 'mqtt', number>;
  /** A `dead` node closes each connection, and a `frozen` one answers nothing. */
  state: 'running' | 'dead' | 'frozen';
  /** What the other nodes say about it. */
  isListedAsRunning: boolean;
  delayed: number;
  connections: number;
  readonly url: string;
}

export interface OldCluster extends ApiNode {
  readonly nodes: readonly OldNode[];
  /** The API answers this path with status 500. */
  failingPath: string | null;
  /** Set by a test to change an answer of the API. */
  // biome-ignore lint/suspicious/noExplicitAny: JSON of the API
  edit(path: string, json: any): void;
}

export async function listen(t: TestContext, server: Server, host = '127.0.0.1', port = 0): Promise<number> {
  const sockets = new Set<Socket>();
  server.on('connection', (socket) => sockets.add(socket.on('error', () => {})));
  t.after(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  await once(server.listen(port, host), 'listening');
  return (server.address() as AddressInfo).port;
}

export async function startOldCluster(t: TestContext, name = 'old', options: StartNodeOptions = {}) {
  const old = await startApiNode(t, { mqtt: true, ...options, config: { cluster_name: name, ...options.config } });
  const nodes: OldNode[] = [];
  const cluster: OldCluster = { ...old, nodes, failingPath: null, edit: () => {} };
  for (const index of [1, 2, 3]) {
    const isAnswering = (socket: Socket): boolean => {
      node.connections++;
      if (node.state === 'dead') socket.destroy();
      return node.state === 'running';
    };
    const front = (port: number) =>
      createServer((socket) => {
        if (!isAnswering(socket)) return;
        const back = connect(port, '127.0.0.1').on('error', () => {});
        socket.pipe(back).pipe(socket);
        socket.on('close', () => back.destroy());
      });
    const api = createHttpServer(async (request, response) => {
      if (!isAnswering(request.socket)) return;
      const { method = '', url = '' } = request;
      const body = Buffer.concat(await request.toArray()).toString();
      let { status, json } = await old.api.request(method, url, body || undefined);
      const path = url.replace(/^\/api\/|\?.*/g, '');
      if (path === 'nodes') json = nodes.map((it) => ({ name: it.name, running: it.isListedAsRunning }));
      if (path === 'exchanges') for (const it of json) it.messages_delayed = node.delayed;
      if (path === 'overview') {
        const listeners = nodes
          .filter((it) => it.isListedAsRunning)
          .flatMap((it) =>
            Object.entries(it.ports).map(([protocol, port]) => ({
              node: it.name,
              protocol,
              ip_address: '127.0.0.1',
              port,
            })),
          );
        json = { ...json, node: node.name, listeners };
      }
      if (path === cluster.failingPath) status = 500;
      cluster.edit(path, json);
      response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(json));
    });
    const ports = {
      http: await listen(t, api),
      amqp: await listen(t, front(old.node.ports.amqp!)),
      mqtt: await listen(t, front(old.node.ports.mqtt!)),
    };
    const url = `http://guest:guest@127.0.0.1:${ports.http}`;
    const node: OldNode = {
      name: `${name}${index}@127.0.0.1`,
      ports,
      url,
      state: 'running',
      isListedAsRunning: true,
      delayed: 0,
      connections: 0,
    };
    nodes.push(node);
  }
  return cluster;
}
