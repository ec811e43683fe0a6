/**
 * Passes logins and permissions to the backend of a third party. A function that throws, hangs or returns
 * another type counts as a server that does not answer.
 *
 * The plugin can start and stop at any time, so its backend is looked up for each question.
 */

import { errorText } from '../../../proto/base/text/error-text.ts';
import { isObject } from '../../../proto/base/text/json.ts';
import { within } from '../../base/within.ts';
import type { Account, AuthBackend, User } from '../../plugin-api/auth-backend.ts';
import type { AuthResult, RefusedLogin } from '../access.ts';
import { AskedRights, type PermissionServer } from '../asked-rights.ts';
import type { LoginServer } from '../login-servers.ts';
import type { Backend, BackendContext, Login } from './backend.ts';

const ANSWER_MS_MAX = 10_000;
const ACCOUNT_EXPECTED = 'expected null, or an object with an optional name and an optional array of tags';

class NotRunning extends Error {}

export class PluginBackend implements Backend {
  private readonly context: BackendContext;
  private readonly name: string;
  private readonly current: () => AuthBackend | null;
  private readonly server: LoginServer;

  /** @param current returns null while no running plugin has the backend */
  constructor(context: BackendContext, name: string, current: () => AuthBackend | null) {
    this.context = context;
    this.name = name;
    this.current = current;
    this.server = context.servers.named(name);
  }

  authenticate(login: Login): Promise<AuthResult> {
    return this.logIn(login, []);
  }

  authorise(login: Login, tags: readonly string[]): Promise<AuthResult> {
    return this.logIn({ ...login, password: null }, tags);
  }

  private async logIn(login: Login, knownTags: readonly string[]): Promise<AuthResult> {
    const { user, password, peerAddress, vhost = null, clientId = null } = login;
    const refused = (reason: string): RefusedLogin => ({ type: 'refused', reason: `user '${user}': ${reason}` });
    const question = { user, peerAddress, vhost, clientId };
    try {
      const account = await this.ask((backend) =>
        password === null ? backend.find?.(question) : backend.authenticate({ ...question, password }),
      );
      if (!account) return refused(`denied by the backend ${this.name}`);
      if (!isAccount(account)) throw new Error(ACCOUNT_EXPECTED);
      const name = account.name ?? user;
      const tags = Object.freeze([...new Set([...knownTags, ...(account.tags ?? [])])]);
      const who = [this.name, name, JSON.stringify(tags), peerAddress, clientId ?? ''];
      const permissions = this.permissionsOf(Object.freeze({ name, tags, peerAddress, clientId }));
      return { type: 'accepted', user: name, tags, rights: new AskedRights(this.context.answers, who, permissions) };
    } catch (fault) {
      return {
        ...refused(`the backend ${this.name} failed: ${errorText(fault)}`),
        isUnanswered: !(fault instanceof NotRunning),
      };
    }
  }

  private permissionsOf(user: User): PermissionServer {
    const decide = (question: (backend: AuthBackend) => unknown): Promise<boolean | null> =>
      this.ask(async (backend) => {
        const answer = await question(backend);
        if (typeof answer !== 'boolean') throw new Error(`a permission is ${typeof answer}, expected true or false`);
        return answer;
      }).catch(() => null); // `ask` has reported the fault
    return {
      state: this.server,
      mayEnterVhost: (vhost) =>
        decide((backend) => backend.mayEnterVhost !== undefined && backend.mayEnterVhost(user, vhost)),
      isAllowed: (vhost, permission, resource, name) =>
        decide(
          (backend) =>
            backend.mayUseResource !== undefined && backend.mayUseResource(user, { vhost, resource, name, permission }),
        ),
      isTopicAllowed: ({ vhost, exchange, routingKey, kind: permission }) =>
        decide(
          (backend) =>
            backend.mayUseTopic === undefined || backend.mayUseTopic(user, { vhost, exchange, routingKey, permission }),
        ),
    };
  }

  /** @throws NotRunning, or the fault of the plugin */
  private async ask<T>(question: (backend: AuthBackend) => T): Promise<Awaited<T>> {
    const backend = this.current();
    if (backend === null) throw new NotRunning('its plugin does not run');
    const askedAtMs = this.context.clock.monotonicMs();
    try {
      const reply = await within(ANSWER_MS_MAX, Promise.all([question(backend)]));
      if (reply === null) throw new Error(`no answer within ${ANSWER_MS_MAX / 1000} s`);
      this.server.onAnswer();
      if (this.current() === backend) return reply[0];
    } catch (fault) {
      // More people read the warning than the log, and the text of a plugin may contain a secret.
      if (this.server.isUp !== false) this.context.onNote(`the backend ${this.name} failed: ${errorText(fault)}`);
      this.server.onFault('the log has the fault of its plugin', askedAtMs);
      throw fault;
    }
    throw new NotRunning('its plugin has stopped');
  }
}

/** Other keys are refused, so that a result such as `{ ok: false }`, an array or an Error accepts no login. */
function isAccount(value: unknown): value is Account {
  if (!isObject(value) || Object.getPrototypeOf(value) !== Object.prototype) return false;
  const { name = 'any', tags = [], ...others } = value;
  const areTags = Array.isArray(tags) && tags.every((tag) => typeof tag === 'string');
  return typeof name === 'string' && name !== '' && areTags && Object.keys(others).length === 0;
}
