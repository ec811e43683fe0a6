/** An OAuth 2 provider on loopback. It checks PKCE and the client, and accepts each code and refresh token once. */
import { hash, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { TestSigner } from '../../access/support/tokens.ts';
import type { Lifetime } from './ui.ts';

export class OauthProvider {
  readonly signer = new TestSigner();
  readonly refreshTokens = new Set<string>();
  clientSecret: string | null = null;
  claims: Readonly<Record<string, unknown>> = {};
  lifetimeSeconds = 3600;
  refreshCount = 0;
  /** The address to which the page `/portal` posts a token. */
  portalTarget = '';
  private readonly requestsByCode = new Map<string, URLSearchParams>();
  private readonly server = createServer(async (request, response) => {
    const answer = await this.answer(new URL(request.url ?? '', this.url), new URLSearchParams(await text(request)));
    const isPage = typeof answer === 'string';
    const headers = { 'content-type': isPage ? 'text/html' : 'application/json', 'access-control-allow-origin': '*' };
    response.writeHead(answer === null ? 400 : 200, headers);
    response.end(isPage ? answer : JSON.stringify(answer ?? { error: 'invalid_grant' }));
  });

  static async start(lifetime: Lifetime): Promise<OauthProvider> {
    const provider = new OauthProvider();
    await once(provider.server.listen(0, '127.0.0.1'), 'listening');
    lifetime.after(async () => provider.server.close().closeAllConnections());
    return provider;
  }

  /** The URL of the provider. A browser treats it as a different site from 127.0.0.1. */
  get url(): string {
    return `http://localhost:${(this.server.address() as AddressInfo).port}`;
  }

  get settings(): Record<string, string> {
    return {
      ...this.signer.settings,
      'auth_backends.2': 'internal',
      'management.oauth_enabled': 'true',
      'management.oauth_client_id': 'ui',
      'management.oauth_provider_url': this.url,
    };
  }

  private async answer({ pathname, searchParams: query }: URL, form: URLSearchParams): Promise<string | object | null> {
    const { url } = this;
    switch (pathname) {
      case '/.well-known/openid-configuration':
        return {
          issuer: url,
          jwks_uri: `${url}/keys`,
          authorization_endpoint: `${url}/authorize`,
          token_endpoint: `${url}/token`,
          end_session_endpoint: `${url}/logout`,
        };
      case '/keys':
        return { keys: [this.signer.jwk] };
      case '/authorize': {
        const code = randomUUID();
        this.requestsByCode.set(code, query);
        const back = `${query.get('redirect_uri')}?state=${query.get('state')}`;
        return `<a href="${back}&code=${code}">Allow</a> <a href="${back}&error=access_denied">Deny</a>
          <a href="${back}x&code=${code}">Wrong state</a>`;
      }
      case '/token':
        return this.isGranted(form) ? this.tokens() : null;
      case '/logout':
        return `<a href="${query.get('post_logout_redirect_uri')}">Logged out</a>`;
      case '/portal':
        return `<form method="post" action="${this.portalTarget}">
          <button name="access_token" value="${(await this.tokens()).access_token}">Open the broker</button></form>`;
      default:
        return null;
    }
  }

  private isGranted(form: URLSearchParams): boolean {
    if (form.get('client_id') !== 'ui' || form.get('client_secret') !== this.clientSecret) return false;
    if (form.get('grant_type') === 'refresh_token') {
      this.refreshCount++;
      return this.refreshTokens.delete(form.get('refresh_token') ?? '');
    }
    const asked = this.requestsByCode.get(form.get('code') ?? '');
    this.requestsByCode.delete(form.get('code') ?? '');
    return (
      asked?.get('code_challenge_method') === 'S256' &&
      asked.get('code_challenge') === hash('sha256', form.get('code_verifier') ?? '', 'base64url') &&
      asked.get('redirect_uri') === form.get('redirect_uri')
    );
  }

  private async tokens() {
    const refreshToken = randomUUID();
    this.refreshTokens.add(refreshToken);
    // The token outlives `expires_in`, so that a short lifetime is no problem on a slow machine.
    const token = await this.signer.sign({ scope: 'mq.tag:administrator mq.read:*/*', ...this.claims });
    return {
      access_token: token,
      id_token: await this.signer.sign({ aud: 'ui' }),
      refresh_token: refreshToken,
      expires_in: this.lifetimeSeconds,
    };
  }
}
