/**
 * One request from its headers to its answer:
 *
 *   URL -> login -> alarm and announced size -> body -> fields -> back-pressure -> publish -> confirm -> 204
 *
 * The body is read only after the login. Steps are synchronous unless they have to wait for a backend or a multipart
 * form. A request that was answered in the meantime, or whose connection has closed, is not published.
 */

import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Stranger } from '../../../cluster/transport/stranger.ts';
import { BodyParts } from '../../../proto/base/bytes/body-parts.ts';
import { Undecided } from '../../access/access.ts';
import { Refusal } from '../../broker/base/refusal.ts';
import { MemoryHolder } from '../../broker/front-end/client-memory.ts';
import { PublishResult } from '../../broker/front-end/session.ts';
import { UnfinishedBody } from '../../network/input/unfinished-body.ts';
import type { HttpClient } from './client.ts';
import type { HttpConnection } from './connection.ts';
import { HttpRefusal, httpRefusalOf, tooLarge, unauthorized } from './http-refusal.ts';
import { logIn } from './login.ts';
import { type Content, contentOf } from './request/content.ts';
import type { Fields } from './request/form.ts';
import { fieldsOf } from './request/formats.ts';
import { keyDigestOf } from './request/idempotency-key.ts';
import type { Target } from './request/target.ts';
import { HTTP_PUBLISH } from './settings.ts';

/** Maximum number of headers. Node.js silently drops headers after about 1,000, which could drop `Idempotency-Key`. */
const HEADERS_MAX = 100;
const STATS_PATH = /^\/stats\/?(\?|$)/;
const RETRY_HINT = 'repeat the request with the same Idempotency-Key';

export class Call {
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
  stage: 'login' | 'reading' | 'held' | 'published' | 'ended' = 'login';
  /** True while the client waits for `100 Continue` before it sends the body. */
  isContinueDue: boolean;
  private readonly connection: HttpConnection;
  private body: UnfinishedBody | null = null;
  /** The answer to a mandatory message that reaches no queue. */
  private noRoute: HttpRefusal | null = null;
  /** Continues a held request. */
  private retry: (() => void) | null = null;

  constructor(connection: HttpConnection, request: IncomingMessage, response: ServerResponse, isContinueDue: boolean) {
    this.connection = connection;
    this.request = request;
    this.response = response;
    this.isContinueDue = isContinueDue;
  }

  get stranger(): Stranger | undefined {
    return this.connection.transport.stranger;
  }

  begin(): void {
    this.step(() => {
      const { connection, request } = this;
      const { url = '', method, headers } = request;
      if (request.rawHeaders.length > 2 * HEADERS_MAX) {
        throw new HttpRefusal(431, `expected at most ${HEADERS_MAX} headers`);
      }
      if (STATS_PATH.test(url)) {
        this.expectMethod(method === 'HEAD' ? 'HEAD' : 'GET');
        this.report();
        return;
      }
      const target = connection.targetOf(url);
      this.expectMethod('POST');
      // A browser adds stored credentials to a form that any other site submits.
      if (headers.origin !== undefined && headers.origin.replace(/^https?:\/\//, '') !== headers.host) {
        throw new HttpRefusal(403, 'requests from web pages of other hosts are not allowed');
      }
      const client = connection.clientFor(headers.authorization, target.vhost);
      if (client !== null) this.read(client, target);
      else this.after(connection.logIn(this, target.vhost), (opened) => this.read(opened, target));
    });
  }

  private expectMethod(method: string): void {
    if (this.request.method !== method) throw new HttpRefusal(405, `expected ${method}`, { allow: method });
  }

  private report(): void {
    const { context, transport } = this.connection;
    this.after(logIn(context, transport, this.request.headers.authorization, unauthorized), (login) => {
      const report = context.stats.report(login, transport.port, context.node.broker.clock.wallMs());
      this.connection.answer(this, 200, {}, `${JSON.stringify(report)}\n`);
    });
  }

  private read(client: HttpClient, target: Target): void {
    const { request, connection } = this;
    const { requestBytesMax } = connection.context.settings;
    const announcedBytes = Number(request.headers['content-length'] ?? requestBytesMax);
    if (announcedBytes > requestBytesMax) throw this.tooLarge();
    this.checkAlarm();
    this.stage = 'reading';
    if (this.isContinueDue) this.response.writeContinue();
    this.isContinueDue = false;
    const { broker, spool } = connection.context.node;
    const parts = new BodyParts();
    const memory = new MemoryHolder(broker.clientMemory, client.identity.vhost, connection);
    // A request for a blocked queue gets status 503.
    const reader = { pause: () => request.pause(), resume: () => request.resume(), mustWait: () => false };
    const body = new UnfinishedBody(spool, memory, reader, 'body', parts);
    this.body = body;
    /** A body that arrives in one chunk is not copied. */
    let only: Buffer | null = null;
    request.on('data', (chunk: Buffer) => {
      if (this.stage !== 'reading') return;
      if (body.bytes + chunk.length > announcedBytes) this.refuse(this.tooLarge());
      else if (chunk.length === announcedBytes) only = chunk;
      else {
        parts.add(chunk);
        body.setBytes(parts.bytes);
      }
    });
    const parse = (whole: Buffer | null): void => {
      body.release();
      memory.add('input', whole?.length ?? 0); // until it is published
      if (whole !== null) this.step(() => this.parse(client, target, whole));
    };
    request.on('end', () => {
      if (body.file !== null) this.after(body.readBack(), parse);
      else this.step(() => parse(only ?? Buffer.concat(parts.takeParts())));
    });
  }

  private parse(client: HttpClient, target: Target, body: Buffer): void {
    const { headers } = this.request;
    const key = headers['idempotency-key'];
    const keyDigest = key === undefined ? null : keyDigestOf(String(key), client.identity.user, target);
    const publish = (fields: Fields): void => {
      const content = contentOf(fields);
      this.step(() => this.publish(client, target, content, keyDigest));
    };
    const fields = fieldsOf(headers, target.query, body);
    if (fields instanceof Promise) this.after(fields, publish);
    else publish(fields);
  }

  private publish(client: HttpClient, target: Target, content: Content, keyDigest: Buffer | null): void {
    this.checkAlarm();
    if (client.heldSinceMs !== null) {
      this.stage = 'held';
      this.retry = () => this.publish(client, target, content, keyDigest);
      return;
    }
    const result = client.publish(target, content, keyDigest);
    if (content.isMandatory && (result === PublishResult.unroutable || client.isOnlyKept)) {
      this.noRoute = new HttpRefusal(
        404,
        `no queue for routing key '${target.routingKey}' in exchange '${target.exchange}'`,
      );
    }
    if (result === PublishResult.pending) {
      this.stage = 'published';
      this.body?.holder.end();
      this.connection.restartTimeLimit();
    } else this.onConfirm(result !== PublishResult.rejected);
  }

  onRoom(): void {
    const { retry } = this;
    this.retry = null;
    if (retry !== null) this.step(retry);
  }

  onConfirm(isAccepted: boolean): void {
    if (this.noRoute !== null) this.refuse(this.noRoute);
    else if (isAccepted) this.connection.answer(this, 204, null, '');
    else
      this.refuse(new HttpRefusal(503, `a queue is full or unavailable; others may have the message: ${RETRY_HINT}`));
  }

  /** Returns the answer for a request that has not finished in time. */
  timeOutRefusal(): HttpRefusal {
    const limit = `within ${this.connection.context.settings.requestMs} ms (${HTTP_PUBLISH}.request_timeout)`;
    if (this.stage === 'held') return new HttpRefusal(429, `a queue has not ended its back-pressure ${limit}`);
    if (this.stage === 'published') {
      return new HttpRefusal(503, `the message was not confirmed ${limit}, but may still arrive: ${RETRY_HINT}`);
    }
    if (this.stage === 'reading' && !this.request.complete) {
      return new HttpRefusal(408, `the body has not arrived ${limit}`);
    }
    if (this.body?.state === 'complete') return new HttpRefusal(503, `the node had no memory for the body ${limit}`);
    return new HttpRefusal(503, `the request could not be checked ${limit}`);
  }

  refuse({ status, headers, json }: HttpRefusal): void {
    this.connection.answer(this, status, headers, json);
  }

  end(): void {
    this.stage = 'ended';
    this.retry = null;
    this.body?.release();
    this.body?.holder.end();
  }

  private checkAlarm(): void {
    const { reason } = this.connection.context.node.broker.alarms;
    if (reason !== null) throw new HttpRefusal(503, `publishing is blocked by an alarm: ${reason}`);
  }

  private tooLarge(): HttpRefusal {
    const { requestBytesMax } = this.connection.context.settings;
    return tooLarge('the body of the request', requestBytesMax, `${HTTP_PUBLISH}.max_request_size`);
  }

  /** Runs a step unless the call has ended. Repeats it when a backend has decided about a permission. */
  private step(run: () => void): void {
    if (this.stage === 'ended') return;
    try {
      run();
    } catch (error) {
      if (error instanceof Undecided) this.after(error.decided, run);
      else this.fail(error);
    }
  }

  private after<Result>(pending: Promise<Result>, next: (result: Result) => void): void {
    pending.then(
      (result) => this.step(() => next(result)),
      (error: unknown) => this.fail(error),
    );
  }

  /** Answers a refusal. Any other error is a bug. */
  private fail(error: unknown): void {
    if (!(error instanceof HttpRefusal || error instanceof Refusal)) throw error;
    if (this.stage !== 'ended') this.refuse(error instanceof Refusal ? httpRefusalOf(error) : error);
  }
}
