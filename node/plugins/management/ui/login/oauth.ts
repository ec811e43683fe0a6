/**
 * The browser's part of a login with OAuth 2: it goes to the provider, and passes the authorization code to the node.
 * The state and the PKCE verifier stay in this tab meanwhile, so any node can finish the login.
 */
import { api, baseUrl } from '../api/client.ts';

const STORAGE_KEY = 'warren.oauth';
const REDIRECT_URI = `${baseUrl}js/oidc-oauth/login-callback.html`;

interface Begun {
  readonly url: string;
  readonly state: string;
  readonly code_verifier: string;
}

interface Pending extends Begun {
  readonly resource: string;
  /** The page that the user asked for. */
  readonly hash: string;
}

export async function beginOauthLogin(resource: string): Promise<void> {
  const begun = await api.query<Begun>('login/oauth', { resource, redirect_uri: REDIRECT_URI });
  sessionStorage.setItem(STORAGE_KEY, JSON.stringify({ ...begun, resource, hash: location.hash } satisfies Pending));
  location.assign(begun.url);
}

/** Does nothing unless the address contains the answer of a provider. @throws Error with a text for the user */
export async function finishOauthLogin(): Promise<void> {
  const answer = new URLSearchParams(location.search);
  if (!answer.has('state') && !answer.has('token_refused')) return;
  const pending: Pending | null = JSON.parse(sessionStorage.getItem(STORAGE_KEY) ?? 'null');
  sessionStorage.removeItem(STORAGE_KEY);
  history.replaceState(null, '', location.pathname + (pending?.hash ?? ''));
  dispatchEvent(new HashChangeEvent('hashchange'));
  if (answer.has('token_refused')) throw new Error('The token is invalid, or has no tag such as "management".');
  if (pending === null || pending.state !== answer.get('state')) {
    throw new Error('This login was not started in this tab. Log in again.');
  }
  const code = answer.get('code');
  if (code === null)
    throw new Error(`The provider refused the login: ${answer.get('error_description') ?? answer.get('error')}`);
  const { resource, code_verifier } = pending;
  await api.query('login/oauth/code', { resource, code, code_verifier, redirect_uri: REDIRECT_URI });
}
