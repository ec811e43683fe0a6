/**
 * Serves a table of routes over HTTP: login, tags, limits, errors, compression. The only file that imports fastify.
 * It opens no port, see http-listener.ts.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { createServer } from 'node:http';
import { Readable } from 'node:stream';
import { promisify } from 'node:util';
import { constants, createGzip, gzip } from 'node:zlib';
import { type FastifyBaseLogger, type FastifyReply, type FastifyRequest, fastify, type HTTPMethods } from 'fastify';
import type { BrokerOperations } from '../admin/operations.ts';
import { answerOfError } from './errors.ts';
import { parseBody } from './json-input.ts';
import { jsonPieces } from './json-output.ts';
import { checkTag, type Login } from './login.ts';
import {
  type Answer,
  type AnswerBody,
  ApiError,
  type ApiRequest,
  type ApiUser,
  NOBODY,
  notAuthorised,
  notFound,
  type Route,
} from './route.ts';
import { type CompleteAnswer, SharedAnswers } from './shared-answers.ts';

export type RequestHandler = (request: IncomingMessage, response: ServerResponse) => void;

export interface HttpServerOptions {
  readonly routes: readonly Route[];
  readonly operations: BrokerOperations;
  /** Null if no route needs a login. */
  readonly login: Login | null;
  /** '' or a path such as `/rabbitmq`. */
  readonly pathPrefix: string;
  readonly bodyBytesMax: number;
  hasVhost(name: string): boolean;
  /** Resolves when this node knows what clients were told by other nodes; null if it does already. */
  catchUp(): Promise<void> | null;
  /** Increases with each change of the metadata. */
  generation(): number;
  /** An error that is a fault of the server, not of the request. */
  onFault(error: unknown, request: string): void;
  /** Called after each request that changes something and was allowed to, or was refused. */
  onChange(user: string, address: string, request: string, status: number): void;
}

/** Names and values in a URL are encoded, so a name of 255 bytes has up to 765 characters. */
const PARAMETER_CHARACTERS_MAX = 4096;
/** Smaller answers are not compressed. */
const COMPRESSED_BYTES_MIN = 1024;
const GZIP = { level: constants.Z_BEST_SPEED };
const METHODS: readonly HTTPMethods[] = ['GET', 'PUT', 'POST', 'DELETE', 'PATCH', 'OPTIONS'];
const compress = promisify<Buffer, { level: number }, Buffer>(gzip);

const HEADERS: Readonly<Record<string, string>> = {
  'cache-control': 'no-cache',
  'content-security-policy': "default-src 'none'; frame-ancestors 'none'",
  'referrer-policy': 'no-referrer',
  vary: 'accept, accept-encoding, origin',
  'x-content-type-options': 'nosniff',
  'x-frame-options': 'DENY',
};

export async function createRequestHandler(options: HttpServerOptions): Promise<RequestHandler> {
  let handler: RequestHandler | null = null;
  const app = fastify({
    bodyLimit: options.bodyBytesMax,
    exposeHeadRoutes: true,
    loggerInstance: silentLogger,
    schemaController: { compilersFactory: { buildValidator: noSchemas, buildSerializer: noSchemas } },
    routerOptions: { ignoreTrailingSlash: true, maxParamLength: PARAMETER_CHARACTERS_MAX },
    serverFactory: (handle) => {
      handler = handle;
      return createServer(handle);
    },
  });
  // Like RabbitMQ, the API reads JSON whatever the content type says.
  app.removeAllContentTypeParsers();
  app.addContentTypeParser('*', { parseAs: 'buffer' }, (_request, body, done) => done(null, body));
  const server = new Routes(options);
  app.setErrorHandler((error, request, reply) => server.sendError(error, request, reply));
  app.setNotFoundHandler((request, reply) => server.sendError(notFound(), request, reply));
  for (const [path, routes] of byPath(options.routes)) {
    const url = options.pathPrefix + path;
    for (const route of routes) {
      app.route({ method: route.method, url, handler: (request, reply) => server.handle(route, request, reply) });
    }
    const methods = routes.map(({ method }) => method);
    const allow = allowed(methods);
    const others = METHODS.filter((method) => !methods.some((own) => own === method));
    app.route({
      method: others,
      url,
      handler: async (request, reply) => {
        const status = request.method === 'OPTIONS' ? 200 : 405;
        return reply
          .code(status)
          .headers({ ...HEADERS, allow })
          .send();
      },
    });
  }
  await app.ready();
  if (handler === null) throw new Error('fastify did not ask for a server');
  return handler;
}

const ignore = (): void => {};
/** Faults are reported by `onFault`. */
const silentLogger: FastifyBaseLogger = {
  level: 'silent',
  child: () => silentLogger,
  fatal: ignore,
  error: ignore,
  warn: ignore,
  info: ignore,
  debug: ignore,
  trace: ignore,
  silent: ignore,
};

/** Without it, fastify loads a compiler of JSON schemas. */
function noSchemas(): never {
  throw new Error('a route has a schema, but bodies are checked by the routes');
}

/** Answers the requests of one table of routes. */
class Routes {
  private readonly options: HttpServerOptions;
  private readonly shared = new SharedAnswers(() => performance.now());
  /** Changes that do not change the metadata, such as a purge. */
  private changes = 0;

  constructor(options: HttpServerOptions) {
    this.options = options;
  }

  async handle(route: Route, request: FastifyRequest, reply: FastifyReply): Promise<FastifyReply> {
    const { options } = this;
    const isRead = route.method === 'GET';
    const user = route.tag === null ? NOBODY : await this.login(request);
    try {
      if (route.tag !== null) checkTag(user, route.tag);
      if (!isRead) checkOrigin(request);
      const catchUp = options.catchUp();
      if (catchUp !== null) await catchUp;
      const asked = requestOf(route, request, user);
      const { vhost } = asked.params;
      if (vhost !== undefined && route.takesAnyVhost !== true) this.checkVhost(user, vhost);
      if (route.isShared === true) return await this.sendShared(route, asked, request, reply);
      const answer = await route.handle(asked, options.operations);
      if (!isRead) this.noteChange(request, user, answer.status);
      return await send(answer, request, reply);
    } catch (error) {
      if (!isRead) this.noteChange(request, user, answerOfError(error).status);
      throw error;
    }
  }

  sendError(error: unknown, request: FastifyRequest, reply: FastifyReply): FastifyReply {
    const answer = answerOfError(error);
    if (answer.status >= 500 && answer.status !== 503) this.options.onFault(error, lineOf(request));
    reply.code(answer.status).headers({ ...HEADERS, ...answer.headers });
    if (answer.body?.type !== 'json' || request.method === 'HEAD') return reply.send();
    return reply.type('application/json').send(JSON.stringify(answer.body.value));
  }

  private login(request: FastifyRequest): Promise<ApiUser> {
    const { login } = this.options;
    if (login === null) throw new Error('a route needs a login, but this server has none');
    return login.userOf(request.headers.authorization, request.ip);
  }

  private checkVhost(user: ApiUser, vhost: string): void {
    if (!this.options.hasVhost(vhost)) throw notFound();
    if (!user.has('administrator') && !user.mayEnter(vhost)) {
      throw notAuthorised('User not authorised to access virtual host');
    }
  }

  private noteChange(request: FastifyRequest, user: ApiUser, status: number): void {
    this.changes++;
    this.options.onChange(user.name, request.ip, lineOf(request), status);
  }

  private async sendShared(
    route: Route,
    asked: ApiRequest,
    request: FastifyRequest,
    reply: FastifyReply,
  ): Promise<FastifyReply> {
    const isCompressed = acceptsGzip(request);
    const key = JSON.stringify([asked.user.name, asked.user.tags, asked.user.rightsKey, isCompressed, request.url]);
    const generation = this.options.generation() + this.changes;
    const { status, headers, body } = await this.shared.get(key, generation, async () =>
      complete(await route.handle(asked, this.options.operations), isCompressed),
    );
    return reply.code(status).headers(headers).send(body);
  }
}

async function complete(answer: Answer, isCompressed: boolean): Promise<CompleteAnswer> {
  const headers: Record<string, string> = { ...HEADERS, ...answer.headers };
  if (answer.body === undefined) return { status: answer.status, headers, body: Buffer.alloc(0) };
  const { contentType, pieces } = written(answer.body);
  headers['content-type'] = contentType;
  const parts: Buffer[] = [];
  if (typeof pieces === 'string' || Buffer.isBuffer(pieces)) parts.push(Buffer.from(pieces));
  else for await (const piece of pieces) parts.push(Buffer.from(piece));
  const body = parts.length === 1 ? parts[0]! : Buffer.concat(parts);
  if (!isCompressed || body.length < COMPRESSED_BYTES_MIN) return { status: answer.status, headers, body };
  headers['content-encoding'] = 'gzip';
  return { status: answer.status, headers, body: await compress(body, GZIP) };
}

async function send(answer: Answer, request: FastifyRequest, reply: FastifyReply): Promise<FastifyReply> {
  reply.code(answer.status).headers({ ...HEADERS, ...answer.headers });
  if (answer.body === undefined) return reply.send();
  const { contentType, pieces } = written(answer.body);
  reply.type(contentType);
  if (request.method === 'HEAD') return reply.send();
  const isCompressed = acceptsGzip(request);
  if (typeof pieces === 'string' || Buffer.isBuffer(pieces)) {
    const body = Buffer.from(pieces);
    if (!isCompressed || body.length < COMPRESSED_BYTES_MIN) return reply.send(body);
    return reply.header('content-encoding', 'gzip').send(await compress(body, GZIP));
  }
  const stream = Readable.from(pieces, { objectMode: false });
  if (!isCompressed) return reply.send(stream);
  const zipped = createGzip(GZIP);
  stream.on('error', (error) => zipped.destroy(error));
  zipped.on('close', () => stream.destroy());
  return reply.header('content-encoding', 'gzip').send(stream.pipe(zipped));
}

function written(body: AnswerBody): {
  readonly contentType: string;
  readonly pieces: string | Buffer | AsyncIterable<string | Buffer>;
} {
  if (body.type === 'text') return body;
  const contentType = 'application/json';
  if (body.type === 'json') return { contentType, pieces: JSON.stringify(body.value) };
  return { contentType, pieces: jsonPieces(body.rows) };
}

function requestOf(route: Route, request: FastifyRequest, user: ApiUser): ApiRequest {
  const rawBody = Buffer.isBuffer(request.body) ? request.body : Buffer.alloc(0);
  const query = request.url.indexOf('?');
  return {
    params: request.params as Readonly<Record<string, string>>, // the router makes texts only
    query: new URLSearchParams(query === -1 ? '' : request.url.slice(query + 1)),
    headers: request.headers,
    body: route.takesAnyBody === true ? {} : parseBody(rawBody),
    rawBody,
    user,
    address: request.ip,
  };
}

/** A browser that knows the password would send it with requests of other sites, too. */
function checkOrigin(request: FastifyRequest): void {
  if (request.headers['sec-fetch-site'] === 'cross-site') {
    throw new ApiError(403, 'forbidden', 'a page of another site may not change anything here');
  }
}

function acceptsGzip(request: FastifyRequest): boolean {
  return /\bgzip\b(?!\s*;\s*q=0(\.0*)?\b)/.test(String(request.headers['accept-encoding'] ?? ''));
}

/** Without the query, which may contain secrets. */
function lineOf(request: FastifyRequest): string {
  return `${request.method} ${request.url.split('?')[0]}`;
}

function byPath(routes: readonly Route[]): ReadonlyMap<string, readonly Route[]> {
  const found = new Map<string, Route[]>();
  for (const route of routes) {
    const known = found.get(route.path);
    if (known === undefined) found.set(route.path, [route]);
    else known.push(route);
  }
  return found;
}

function allowed(methods: readonly string[]): string {
  const read = methods.includes('GET') ? ['HEAD', 'GET'] : [];
  const change = ['POST', 'PUT', 'DELETE'].filter((method) => methods.includes(method));
  return [...read, ...change, 'OPTIONS'].join(', ');
}
