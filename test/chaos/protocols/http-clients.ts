/**
 * Clients of HTTP publishing, of consuming over HTTP, and of the management API. Besides the promises about messages,
 * each response must have a status that is documented for its request.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { ConsumeClient, type HttpMessage, bodyOf as payloadOf } from '../../plugins/http-consume/support/client.ts';
import { HttpPublisher, pathOf } from '../../plugins/http-publish/support/client.ts';
import { ApiClient } from '../../plugins/management/support/api.ts';
import { bodyOf, recordDelivery } from '../bodies.ts';
import type { Endpoint } from './endpoint.ts';
import { LOOK_MS, RoamingClient } from './roaming-client.ts';

const PREFETCH = 50;
const POLL_SECONDS = 1;
/** The statuses after which a client should try again. */
const TEMPORARY = [429, 503];
const LISTS = ['overview', 'nodes', 'queues', 'connections', 'channels', 'consumers', 'exchanges', 'bindings'];

export const QUORUM_QUEUE = { durable: true, arguments: { 'x-queue-type': 'quorum' } };

export function apiOf({ host, ports }: Endpoint): ApiClient {
  return new ApiClient(ports.management, 'guest', 'guest', host);
}

abstract class HttpClient extends RoamingClient {
  /** Returns the response. @throws Error if it is late or has another status */
  protected async expect<T extends { readonly status: number; readonly text: string }>(
    what: string,
    statuses: readonly number[],
    request: Promise<T>,
  ): Promise<T> {
    const response = await this.inTime(request);
    if (statuses.includes(response.status)) return response;
    const text = `${what}: ${response.status} ${response.text}`;
    if (!TEMPORARY.includes(response.status)) this.job.book.onWrongAnswer(`${this.name}, ${text}`);
    throw new Error(text);
  }

  /** Runs `work` at the rate of the job, until the client stops. */
  protected async paced(work: () => Promise<unknown>): Promise<void> {
    while (!this.isStopping) await (this.takeTurn() ? work() : delay(LOOK_MS));
  }
}

/** Repeats a message with the same Idempotency-Key until it is confirmed. The queue must store it once. */
export class KeyedPublisher extends HttpClient {
  private unconfirmed: number | null = null;

  protected override get isWaiting(): boolean {
    return this.unconfirmed !== null;
  }

  protected async use({ host, ports }: Endpoint): Promise<void> {
    const { book, queue, first } = this.job;
    const publisher = new HttpPublisher(ports.httpPublish, 'guest', 'guest', host);
    const post = async (number: number): Promise<void> => {
      this.unconfirmed = number;
      const headers = { 'idempotency-key': String(number) };
      await this.expect('POST', [204], publisher.post(`${pathOf('', queue)}?mandatory=true`, bodyOf(number), headers));
      this.unconfirmed = null;
      book.onConfirm(number);
    };
    try {
      if (this.unconfirmed !== null) await post(this.unconfirmed);
      await this.paced(() => post(book.onPublish(queue, `${this.name} ${first}`)));
    } finally {
      publisher.close();
    }
  }
}

/** Publishes with the management API, and gives up a message without an answer. */
export class ApiPublisher extends HttpClient {
  protected use(node: Endpoint): Promise<void> {
    const { book, queue } = this.job;
    return this.paced(async () => {
      const number = book.onPublish(queue, `${this.name}.${this.attempts}`);
      const payload = bodyOf(number).toString();
      const body = { routing_key: queue, properties: { delivery_mode: 2 }, payload, payload_encoding: 'string' };
      const request = apiOf(node).request('POST', '/api/exchanges/%2F/amq.default/publish', body);
      const { json } = await this.expect('publish', [200], request);
      if (json.routed === true) book.onConfirm(number);
      else book.onWrongAnswer(`${this.name}: message ${number} was not routed`);
    });
  }
}

/** Declares a queue, reads it and one of the lists, and deletes it. A node must show the changes that it has confirmed. */
export class ApiOperator extends HttpClient {
  private rounds = 0;

  protected use(node: Endpoint): Promise<void> {
    const call = (method: string, path: string, status: number, body?: unknown) =>
      this.expect(`${method} ${path}`, [status], apiOf(node).request(method, path, body));
    return this.paced(async () => {
      const path = `/api/queues/%2F/${this.job.queue}.${++this.rounds}`;
      await call('PUT', path, 201, QUORUM_QUEUE);
      await call('GET', path, 200);
      await call('GET', `/api/${LISTS[this.rounds % LISTS.length]}`, 200);
      await call('DELETE', path, 204);
      await call('GET', path, 404);
      this.job.book.count('queues declared and deleted');
    });
  }
}

abstract class HttpConsumer extends HttpClient {
  protected override readonly isConsumer = true;

  protected get query(): { readonly ack_timeout: number } {
    return { ack_timeout: this.patienceMs / 1000 };
  }

  protected clientOf({ host, ports }: Endpoint): ConsumeClient {
    return new ConsumeClient(ports.management, this.job.queue, { host });
  }

  /** Acknowledges on any node. If that node fails, it uses the node of the delivery. */
  protected async take(own: Endpoint, messages: readonly HttpMessage[]): Promise<void> {
    if (messages.length === 0) return;
    const { book, queue, nodes } = this.job;
    const numbers = messages.map((message) => recordDelivery(book, queue, payloadOf(message), message.redelivered));
    const ack = (node: Endpoint) => this.expect('ack', [204, 410], this.clientOf(node).ack(...messages));
    const { status } = await ack(nodes[numbers[0]! % nodes.length] ?? own).catch(() => ack(own));
    if (status === 204) for (const number of numbers) book.onAck(number);
  }
}

export class PollingConsumer extends HttpConsumer {
  protected async use(node: Endpoint): Promise<void> {
    const query = { ...this.query, count: PREFETCH, wait: POLL_SECONDS };
    while (!this.isDone)
      await this.take(node, (await this.expect('poll', [200], this.clientOf(node).tryPoll(query))).json);
  }
}

export class StreamingConsumer extends HttpConsumer {
  protected async use(node: Endpoint): Promise<void> {
    const opening = this.clientOf(node).stream({ ...this.query, prefetch: PREFETCH });
    try {
      const stream = await this.inTime(opening);
      await this.repeat(stream, () => this.take(node, stream.messages.splice(0)));
    } finally {
      // A stream that opens too late must be closed too. One that fails to open was reported above.
      opening.then((stream) => stream.close()).catch(() => {});
    }
  }
}
