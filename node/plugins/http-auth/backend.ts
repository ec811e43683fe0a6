/**
 * Asks an HTTP server for logins and permissions, as RabbitMQ's rabbit_auth_backend_http does: the question is a set of
 * parameters, in the URL or as a form, and the answer is `allow`, `allow TAG TAG` or `deny`. Anything else is an outage.
 *
 * Source: RabbitMQ 3.13's requests, recorded with a real node.
 */

import { errorText } from '../../../proto/base/text/error-text.ts';
import type { AuthResult } from '../../access/access.ts';
import { AskedRights, type PermissionServer } from '../../access/asked-rights.ts';
import type { Backend, BackendContext, Login } from '../../access/backends/backend.ts';
import { GROWTH_MAX, QUICK_MS } from '../../access/growing-limit.ts';
import type { LoginServer } from '../../access/login-servers.ts';
import { NotSent, RequestSlots } from '../../access/request-slots.ts';
import { CONNECTIONS_MAX, HttpClient } from '../../network/http-client.ts';
import { type HttpAuthSettings, httpAuthSettings } from './settings.ts';

/** A parameter without a value is not sent. */
type Parameters = Readonly<Record<string, string | null | undefined>>;

const ANSWER_BYTES_MAX = 64 * 1024;
const SUCCESS_STATUSES = [200, 201];
/** A proxy sends these too, so they deny nothing without the text `deny`. */
const REFUSAL_STATUSES = [401, 403];

export class HttpBackend implements Backend {
  private readonly context: BackendContext<HttpAuthSettings>;
  private readonly client: HttpClient;
  private readonly slots: RequestSlots;
  private readonly server: LoginServer;

  /** @throws Error for a TLS option that can't be obeyed */
  constructor(node: BackendContext) {
    const context = { ...node, config: node.config.read(httpAuthSettings) };
    const { authHttpTls, authHttpConnectionTimeoutMs, authHttpRequestTimeoutMs } = context.config;
    const { authHttpUserPath, authHttpVhostPath, authHttpResourcePath, authHttpTopicPath } = context.config;
    const paths = [authHttpUserPath, authHttpVhostPath, authHttpResourcePath, authHttpTopicPath];
    this.context = context;
    this.server = node.servers.named([...new Set(paths.map((path) => new URL(path).origin))].join(', '));
    this.slots = new RequestSlots(node.clock, { count: CONNECTIONS_MAX, waitMsMax: authHttpRequestTimeoutMs });
    this.client = new HttpClient(authHttpTls, {
      connectionTimeoutMs: authHttpConnectionTimeoutMs,
      requestTimeoutMs: authHttpRequestTimeoutMs,
      bytesMax: ANSWER_BYTES_MAX,
      connectionsMax: GROWTH_MAX * CONNECTIONS_MAX,
    });
  }

  authenticate(login: Login): Promise<AuthResult> {
    return this.logIn(login, null);
  }

  authorise(login: Login, tags: readonly string[]): Promise<AuthResult> {
    return this.logIn(login, tags);
  }

  /** @param knownTags the tags from another backend. They take the place of those in the server's answer. */
  private async logIn(login: Login, knownTags: readonly string[] | null): Promise<AuthResult> {
    const { user, password, peerAddress, vhost, clientId } = login;
    const parameters = { username: user, password, vhost, client_id: clientId };
    const answer = await this.ask(this.context.config.authHttpUserPath, parameters, login);
    if (answer instanceof Error)
      return { type: 'refused', reason: `user '${user}': ${answer.message}`, isUnanswered: true };
    if (!isAllow(answer)) return { type: 'refused', reason: `user '${user}': denied by the HTTP server` };
    const tags = knownTags ?? answer.split(/\s+/).slice(1);
    const who = ['http', user, tags.join(' '), peerAddress, clientId ?? ''];
    const rights = new AskedRights(this.context.answers, who, this.permissionsOf(user, peerAddress, clientId, tags));
    return { type: 'accepted', user, tags, rights };
  }

  private permissionsOf(
    username: string,
    ip: string,
    loginClientId: string | undefined,
    tagList: readonly string[],
  ): PermissionServer {
    const { authHttpVhostPath, authHttpResourcePath, authHttpTopicPath } = this.context.config;
    const tags = tagList.join(' ');
    const ask = async (path: string, question: Parameters) => {
      const answer = await this.ask(path, { username, ...question }, null);
      return answer instanceof Error ? null : isAllow(answer);
    };
    return {
      state: this.server,
      mayEnterVhost: (vhost) => ask(authHttpVhostPath, { vhost, ip, tags, client_id: loginClientId }),
      isAllowed: (vhost, permission, resource, name) =>
        ask(authHttpResourcePath, { vhost, resource, name, permission, tags, client_id: loginClientId }),
      isTopicAllowed: ({ vhost, exchange, kind, routingKey, clientId }) =>
        ask(authHttpTopicPath, {
          vhost,
          resource: 'topic',
          name: exchange,
          permission: kind,
          tags,
          routing_key: routingKey,
          'variable_map.client_id': clientId,
          'variable_map.username': username,
          'variable_map.vhost': vhost,
        }),
    };
  }

  /**
   * Returns the answer, `allow...` or `deny`, or the reason why there is none.
   * @param login null for a question about a permission
   */
  private async ask(path: string, parameters: Parameters, login: Login | null): Promise<string | Error> {
    const notSent = await this.slots.take(login).catch((refusal: NotSent) => refusal);
    if (notSent instanceof NotSent) return notSent;
    const askedAtMs = this.context.clock.monotonicMs();
    try {
      const answer = await this.send(path, parameters);
      this.server.onAnswer();
      return answer;
    } catch (error) {
      // A fault of the server or the network.
      this.server.onFault(errorText(error), askedAtMs);
      return new Error(errorText(error));
    } finally {
      this.slots.release(this.server.isUp === true && this.context.clock.monotonicMs() - askedAtMs < QUICK_MS);
    }
  }

  /** @throws Error if the server has not decided */
  private async send(path: string, parameters: Parameters): Promise<string> {
    const given = Object.entries(parameters).filter((entry): entry is [string, string] => typeof entry[1] === 'string');
    const query = new URLSearchParams(given).toString();
    const isPost = this.context.config.authHttpMethod === 'post';
    const url = new URL(path);
    if (!isPost) url.search = url.search === '' ? query : `${url.search}&${query}`;
    const where = `${url.origin}${url.pathname}`;
    const { status, text } = await this.client.send({
      method: isPost ? 'POST' : 'GET',
      url,
      body: isPost ? query : null,
    });
    const answer = text.trim();
    const isSuccess = SUCCESS_STATUSES.includes(status);
    if (isSuccess && isAllow(answer)) return answer;
    if ((isSuccess || REFUSAL_STATUSES.includes(status)) && /^deny/i.test(answer)) return answer;
    // The text is not logged: an error page may repeat the password.
    const found = isSuccess ? 'another text' : `status ${status}`;
    throw new Error(`${where} answered ${found}, expected 'allow' or 'deny' with status 200`);
  }
}

function isAllow(answer: string): boolean {
  return /^allow(\s|$)/i.test(answer);
}
