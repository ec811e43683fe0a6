/**
 * One publisher and one consumer for each protocol, written as applications should be. They begin on the first node, and
 * move to the next one after a failure. A publisher sends the numbers 0, 1, 2, ... to `amq.topic`, with the name of its
 * protocol as the routing key, and repeats a number until it is confirmed. A consumer has a durable queue for all keys.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import type { Page } from 'playwright-core';
import { clientOf, type LocalNode } from '../../clustered/support/local-cluster.ts';
import { ConsumeClient } from '../../plugins/http-consume/support/client.ts';
import { HttpPublisher, pathOf, publishOnce } from '../../plugins/http-publish/support/client.ts';
import { ResumingClient } from '../../plugins/mqtt/exactly-once/resuming-client.ts';
import { repositoryRoot } from '../../support/repository-root.ts';
import { waitFor } from '../../support/wait-for.ts';

const RETRY_MS = 50;
const WINDOW_PAUSE_MS = 200;

export interface ProtocolClient {
  /** Continues until `isStopped`. Resolves with the number of messages when all are confirmed. */
  publish(isStopped: () => boolean): Promise<number>;
  /** Returns the received messages as `stomp 17`, without repetitions. */
  received(): Promise<readonly string[]>;
}

export async function amqpApplication(context: TestContext, nodes: readonly LocalNode[]): Promise<ProtocolClient> {
  const received = new Set<string>();
  await declareQueue(context, nodes[0]!, 'amqp');
  void failOver(context, nodes, async (node) => {
    const { channel } = await clientOf(context, node);
    const closed = new Promise((resolve) => channel.on('close', resolve).on('error', resolve));
    await channel.consume('amqp', (message) => {
      if (message === null) return;
      received.add(`${message.fields.routingKey} ${message.content}`);
      channel.ack(message);
    });
    await closed;
    throw new Error('the channel was closed');
  });
  return {
    async publish(isStopped) {
      let count = 0;
      await failOver(context, nodes, async (node) => {
        const { channel } = await clientOf(context, node);
        channel.on('error', () => {}); // the wait for the confirm fails
        do {
          channel.publish('amq.topic', 'amqp', Buffer.from(String(count)), { persistent: true });
          await channel.waitForConfirms();
          count++;
        } while (!isStopped());
      });
      return count;
    },
    received: async () => [...received],
  };
}

export async function mqttApplication(context: TestContext, nodes: readonly LocalNode[]): Promise<ProtocolClient> {
  const client = new ResumingClient('mqtt', 1, () => nodes.map(({ ports }) => ports.mqtt), 0);
  context.after(() => client.stop());
  await waitFor(() => client.isSubscribed);
  return {
    async publish(isStopped) {
      // One window at a time, so that this publisher does not flood the slower consumers.
      do {
        client.startPublishing();
        client.isPublishing = false;
        await waitFor(() => client.isIdle);
        await pause(WINDOW_PAUSE_MS);
      } while (!isStopped());
      return client.publishedCount;
    },
    received: async () => [
      ...new Set([...client.received].flatMap(([key, numbers]) => numbers.map((n) => `${key} ${n}`))),
    ],
  };
}

export async function httpApplication(context: TestContext, nodes: readonly LocalNode[]): Promise<ProtocolClient> {
  const received = new Set<string>();
  await declareQueue(context, nodes[0]!, 'http');
  void failOver(context, nodes, async ({ ports }) => {
    const consumer = new ConsumeClient(ports.management, 'http');
    // Each round of acks waits for a commit. With the default prefetch, the publishers add more than it removes.
    const stream = await consumer.stream({ prefetch: 1000 });
    try {
      for (;;) {
        const messages = [await stream.next(), ...stream.messages.splice(0)];
        for (const { routing_key, payload } of messages) received.add(`${routing_key} ${payload}`);
        await consumer.ackPatiently(...messages);
      }
    } finally {
      stream.close();
    }
  });
  return {
    async publish(isStopped) {
      const publishers = nodes.map(({ ports }) => new HttpPublisher(ports.httpPublish));
      const path = `${pathOf('amq.topic', 'http')}?delivery_mode=2`;
      let count = 0;
      for (; !isStopped(); count++) await publishOnce(publishers, path, String(count), `key ${count}`);
      return count;
    },
    received: async () => [...received],
  };
}

/** A global variable of the browser page. */
declare const StompJs: typeof import('@stomp/stompjs');

/** Runs @stomp/stompjs in a page of the last node. */
export async function stompApplication(page: Page, nodes: readonly LocalNode[]): Promise<ProtocolClient> {
  await page.goto(`http://127.0.0.1:${nodes.at(-1)!.ports.webStomp}/examples/`);
  await page.evaluate(readFileSync(join(repositoryRoot, 'node_modules/@stomp/stompjs/bundles/stomp.umd.js'), 'utf8'));
  const application = await page.evaluateHandle(
    startInPage,
    nodes.map(({ ports }) => `ws://127.0.0.1:${ports.webStomp}/ws`),
  );
  return {
    async publish(isStopped) {
      let count = 0;
      for (; !isStopped(); count++) await application.evaluate(({ send }, body) => send(body), String(count));
      return count;
    },
    received: () => application.evaluate(({ received }) => [...received]),
  };
}

/** Resolves when the subscription exists. `send` resolves when its receipt has arrived. */
async function startInPage(urls: readonly string[]) {
  const received = new Set<string>();
  const client = new StompJs.Client({ reconnectDelay: 50, connectHeaders: { login: 'guest', passcode: 'guest' } });
  let attempt = 0;
  let repeatSend = (): void => {};
  client.beforeConnect = () => {
    client.brokerURL = urls[attempt++ % urls.length]!;
  };
  client.onStompError = () => client.forceDisconnect();
  await new Promise((resolve) => {
    client.onConnect = () => {
      const headers = {
        id: 'browser',
        durable: 'true',
        'auto-delete': 'false',
        ack: 'client-individual',
        receipt: 'subscribed',
      };
      client.watchForReceipt('subscribed', resolve);
      client.subscribe(
        '/topic/#',
        (message) => {
          received.add(`${message.headers['destination']!.replace('/topic/', '')} ${message.body}`);
          message.ack();
        },
        headers,
      );
      repeatSend();
    };
    client.activate();
  });
  const send = async (body: string): Promise<void> => {
    await new Promise((resolve) => {
      repeatSend = () => {
        client.watchForReceipt(body, resolve);
        client.publish({ destination: '/topic/stomp', body, headers: { persistent: 'true', receipt: body } });
      };
      if (client.connected) repeatSend();
    });
    repeatSend = () => {};
  };
  return { received, send };
}

async function declareQueue(context: TestContext, node: LocalNode, name: string): Promise<void> {
  const { channel } = await clientOf(context, node);
  await channel.assertQueue(name, { durable: true });
  await channel.bindQueue(name, 'amq.topic', '#');
}

/** Tries `work` on one node after the other, until it succeeds or the test has ended. */
async function failOver(
  context: TestContext,
  nodes: readonly LocalNode[],
  work: (node: LocalNode) => Promise<void>,
): Promise<void> {
  for (let attempt = 0; !context.signal.aborted; attempt++) {
    try {
      return await work(nodes[attempt % nodes.length]!);
    } catch {
      await pause(RETRY_MS); // expected: the node is down, or the queue has no leader yet
    }
  }
}
