/** A node inside the test process with HTTP publishing, the management API, and an AMQP channel to read the results. */
import assert from 'node:assert/strict';
import type { ConfirmChannel, Options } from 'amqplib';
import type { StartNodeOptions } from '../../../../node/index.ts';
import type { Operable } from '../../../../node/wiring/node-options.ts';
import { WarrenAdmin } from '../../../support/broker/warren-admin.ts';
import { amqpClient } from '../../management/objects/support.ts';
import { startApiNode } from '../../management/support/api.ts';
import { HttpPublisher, pathOf } from './client.ts';

export async function startHttpNode(
  context: { after(cleanUp: () => Promise<void>): void },
  config: StartNodeOptions['config'] = {},
  options: StartNodeOptions = {},
) {
  const operables: Operable[] = [];
  const testing = { onOperable: (operable: Operable) => operables.push(operable) };
  const { node, api } = await startApiNode(context, { ...options, httpPublish: true, config, testing });
  const port = node.ports.httpPublish;
  assert.ok(port !== null);
  const { channel } = await amqpClient(node.ports.amqp, '/');
  return {
    node,
    api,
    port,
    channel,
    admin: new WarrenAdmin(() => operables[0]!),
    http: new HttpPublisher(port),
    /** Declares a queue, and returns the path that publishes to it. */
    async queue(name: string, options: Options.AssertQueue = {}): Promise<string> {
      await channel.assertQueue(name, options);
      return pathOf('', name);
    },
  };
}

/** Removes all messages from a queue, and returns their bodies. */
export async function takeAll(channel: ConfirmChannel, queue: string): Promise<string[]> {
  const bodies: string[] = [];
  for (;;) {
    const message = await channel.get(queue, { noAck: true });
    if (message === false) return bodies;
    bodies.push(String(message.content));
  }
}
