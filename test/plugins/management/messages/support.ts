/** A node with an AMQP client, and short forms of the requests for messages. */
import type { TestContext } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { type ConfirmChannel, type ConsumeMessage, connect, type Options } from 'amqplib';
import type { StartNodeOptions } from '../../../../node/index.ts';
import type { Operable } from '../../../../node/wiring/node-options.ts';
import { type ApiClient, type ApiNode, type ApiResponse, startApiNode } from '../support/api.ts';

const POLL_MS = 10;

export type Json = ApiResponse['json'];

export async function startWithChannel(
  context: TestContext,
  options: StartNodeOptions = {},
): Promise<ApiNode & Operable & { readonly channel: ConfirmChannel }> {
  const operables: Operable[] = [];
  const started = await startApiNode(context, { ...options, testing: { onOperable: (one) => operables.push(one) } });
  const connection = await connect(started.amqpUrl, { noDelay: true });
  connection.on('error', () => {}); // the node closes it when the test ends
  return { ...started, ...operables[0]!, channel: await connection.createConfirmChannel() };
}

export const numbers = (count: number): string[] => Array.from({ length: count }, (_, i) => String(i));

export async function fill(
  channel: ConfirmChannel,
  queue: string,
  bodies: readonly (string | Buffer)[],
  optionsOf: (index: number) => Options.Publish = () => ({ persistent: true }),
): Promise<void> {
  for (const [index, body] of bodies.entries()) channel.sendToQueue(queue, Buffer.from(body), optionsOf(index));
  await channel.waitForConfirms();
}

/** Consumes all ready messages over AMQP. */
export async function drain(channel: ConfirmChannel, queue: string): Promise<ConsumeMessage[]> {
  const { messageCount } = await channel.checkQueue(queue);
  const messages: ConsumeMessage[] = [];
  const { consumerTag } = await channel.consume(queue, (one) => one !== null && messages.push(one), { noAck: true });
  while (messages.length < messageCount) await pause(POLL_MS);
  await channel.cancel(consumerTag);
  return messages;
}

export async function drainTexts(channel: ConfirmChannel, queue: string): Promise<string[]> {
  return (await drain(channel, queue)).map(({ content }) => content.toString());
}

export async function addUser(
  api: ApiClient,
  name: string,
  read: string,
  write: string,
  tags = 'management',
): Promise<ApiClient> {
  await api.ok('PUT', `/api/users/${name}`, { password: 'secret', tags });
  await api.ok('PUT', `/api/permissions/%2F/${name}`, { configure: '', read, write });
  return api.as(name, 'secret');
}

export const messagesPath = (queue: string): string => `/api/queues/%2F/${queue}/messages`;

/** Returns the items of all pages. */
export async function peekAll(api: ApiClient, queue: string, query = ''): Promise<Json[]> {
  const items = [];
  for (let cursor = ''; ;) {
    const page = await api.ok('GET', `${messagesPath(queue)}?count=700&${query}${cursor}`);
    items.push(...page.items);
    if (page.next === null) return items;
    cursor = `&cursor=${page.next}`;
  }
}

export async function peekTexts(api: ApiClient, queue: string, query = ''): Promise<string[]> {
  return (await peekAll(api, queue, query)).map(({ payload }) => payload);
}

export async function download(api: ApiClient, queue: string, id: string): Promise<Buffer> {
  const headers = { authorization: `Basic ${btoa('guest:guest')}`, 'accept-encoding': 'identity' };
  const response = await fetch(`http://127.0.0.1:${api.port}${messagesPath(queue)}/${id}/body`, { headers });
  return Buffer.from(await response.arrayBuffer());
}

/** Returns the final status of a transfer. */
export async function endOf(api: ApiClient, started: Json): Promise<Json> {
  let status = started;
  while (status.state === 'running' || status.state === 'blocked') {
    await pause(POLL_MS);
    const response = await api.request('GET', `/api/transfers/%2F/${status.id}`);
    if (response.status === 200) status = response.json;
  }
  return status;
}

export async function transfer(api: ApiClient, action: string, queue: string, body: object): Promise<Json> {
  return endOf(api, await api.ok('POST', `${messagesPath(queue)}/${action}`, body));
}
