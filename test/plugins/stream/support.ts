/** A node inside the test process that serves the stream protocol, and RabbitMQ's JavaScript client for it. */
import { join } from 'node:path';
import rabbit from 'rabbitmq-stream-js-client';
import type { StartNodeOptions } from '../../../node/index.ts';
import type { Operable } from '../../../node/wiring/node-options.ts';
import { controlOf } from '../../cli/support/real-node.ts';
import { temporaryFolder } from '../../support/temporary-folder.ts';
import { startApiNode } from '../management/support/api.ts';

interface Context {
  after(cleanUp: () => Promise<void>): void;
}

/** The node stops when the test ends. */
export async function startStreamNode(context: Context, config: StartNodeOptions['config'] = {}) {
  const dataDir = temporaryFolder('stream');
  const operables: Operable[] = [];
  const testing = { onOperable: (operable: Operable) => operables.push(operable) };
  const started = await startApiNode(context, { stream: true, admin: true, dataDir, config, testing });
  const { stream, admin } = started.node.ports;
  return { ...started, ...operables[0]!, port: stream!, control: controlOf(admin, join(dataDir, '.erlang.cookie')) };
}

/** The client is closed when the test ends. */
export async function libraryClient(context: Context, port: number, more: Partial<rabbit.ClientParams> = {}) {
  const login = { username: 'guest', password: 'guest', vhost: '/' };
  const client = await rabbit.connect({ hostname: '127.0.0.1', port, ...login, ...more });
  context.after(() => client.close());
  return client;
}

export const texts = (count: number): string[] => Array.from({ length: count }, (_, i) => `message ${i}`);
