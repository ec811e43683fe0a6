/**
 * Asks an HTTP server for logins and permissions, as RabbitMQ's rabbit_auth_backend_http does: the question is a set of
 * parameters, in the URL or as a form, and the answer is `allow`, `allow TAG TAG` or `deny`.
 *
 * Source: RabbitMQ 3.13's requests, recorded with a real node.
 */
import type { AuthResult, PermissionKind } from '../access.ts';
import { AskedRights, type PermissionServer, type TopicQuestion } from '../asked-rights.ts';
import { type Backend, type BackendContext, type Login, messageOf } from './backend.ts';
import { HttpClient } from './http-client.ts';

type Parameters = readonly (readonly [name: string, value: string])[];

const ANSWER_BYTES_MAX = 64 * 1024;

export class HttpBackend implements Backend {
  private readonly context: BackendContext;
  private readonly client: HttpClient;

  constructor(context: BackendContext) {
    const { authHttpTls, authHttpConnectionTimeoutMs, authHttpRequestTimeoutMs } = context.config;
    this.context = context;
    this.client = new HttpClient(authHttpTls, {
      connectionTimeoutMs: authHttpConnectionTimeoutMs,
      requestTimeoutMs: authHttpRequestTimeoutMs,
      bytesMax: ANSWER_BYTES_MAX,
    });
  }

  async authenticate({ user, password, peerAddress }: Login): Promise<AuthResult> {
    const parameters: Parameters = [
      ['username', user],
      ...(password === null ? [] : [['password', password] as const]),
    ];
    const answer = await this.ask(this.context.config.authHttpUserPath, parameters);
    if (answer === null) return { type: 'refused', reason: `user '${user}': the HTTP server gave no valid answer` };
    const tags = tagsOf(answer);
    if (tags === null) return { type: 'refused', reason: `user '${user}': denied by the HTTP server` };
    const server = new HttpPermissions(this, this.context, user, tags, peerAddress);
    const rights = new AskedRights(this.context.answers, ['http', user, tags.join(' '), peerAddress], server);
    return { type: 'accepted', user, tags, rights };
  }

  authorise(login: Login): Promise<AuthResult> {
    return this.authenticate({ ...login, password: null });
  }

  /** Returns the answer, `allow...` or `deny`. If there is no valid answer, it logs the reason and returns null. */
  async ask(path: string, parameters: Parameters): Promise<string | null> {
    const query = new URLSearchParams(parameters.map(([name, value]): [string, string] => [name, value])).toString();
    const isPost = this.context.config.authHttpMethod === 'post';
    const url = new URL(path);
    if (!isPost) url.search = url.search === '' ? query : `${url.search}&${query}`;
    const where = `${url.origin}${url.pathname}`;
    try {
      const { status, text } = await this.client.send({
        method: isPost ? 'POST' : 'GET',
        url,
        body: isPost ? query : null,
      });
      const answer = text.trim();
      if ((status === 200 || status === 201) && /^(allow\b|deny)/i.test(answer)) return answer;
      // The text is not logged: an error page may repeat the password.
      const found = status === 200 || status === 201 ? 'another text' : `status ${status}`;
      this.context.onNote(`authentication: ${where} answered ${found}, expected 'allow' or 'deny' with status 200`);
    } catch (error) {
      // A fault of the server or the network: the request is refused.
      this.context.onNote(`authentication: ${messageOf(error)}`);
    }
    return null;
  }
}

/** Returns the tags in an `allow` answer, or null if the login is denied. */
function tagsOf(answer: string): readonly string[] | null {
  const [verdict = '', ...tags] = answer.split(/[\s,]+/);
  return verdict.toLowerCase() === 'allow' ? tags.filter((tag) => tag !== '') : null;
}

/** The permissions of one login. */
class HttpPermissions implements PermissionServer {
  private readonly backend: HttpBackend;
  private readonly context: BackendContext;
  private readonly user: string;
  private readonly tags: string;
  private readonly peerAddress: string;

  constructor(
    backend: HttpBackend,
    context: BackendContext,
    user: string,
    tags: readonly string[],
    peerAddress: string,
  ) {
    this.backend = backend;
    this.context = context;
    this.user = user;
    this.tags = tags.join(' ');
    this.peerAddress = peerAddress;
  }

  mayEnterVhost(vhost: string): Promise<boolean> {
    return this.ask(this.context.config.authHttpVhostPath, vhost, [['ip', this.peerAddress]]);
  }

  isAllowed(vhost: string, kind: PermissionKind, resource: 'exchange' | 'queue', name: string): Promise<boolean> {
    return this.ask(this.context.config.authHttpResourcePath, vhost, [
      ['resource', resource],
      ['name', name],
      ['permission', kind],
    ]);
  }

  isTopicAllowed({ vhost, exchange, kind, routingKey, clientId }: TopicQuestion): Promise<boolean> {
    const topic: Parameters = [
      ['resource', 'topic'],
      ['name', exchange],
      ['permission', kind],
    ];
    return this.ask(this.context.config.authHttpTopicPath, vhost, topic, [
      ['routing_key', routingKey],
      ['variable_map.username', this.user],
      ['variable_map.vhost', vhost],
      ...(clientId === null ? [] : [['variable_map.client_id', clientId] as const]),
    ]);
  }

  private async ask(path: string, vhost: string, question: Parameters, more: Parameters = []): Promise<boolean> {
    const who: Parameters = [
      ['username', this.user],
      ['vhost', vhost],
    ];
    const answer = await this.backend.ask(path, [...who, ...question, ['tags', this.tags], ...more]);
    return answer !== null && tagsOf(answer) !== null;
  }
}
