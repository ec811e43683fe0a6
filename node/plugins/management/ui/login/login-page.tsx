/** The login page: a button for each OAuth 2 resource, and the password form. The address stays as it is. */
import { useSignal } from '@preact/signals';
import { useLayoutEffect, useRef } from 'preact/hooks';
import { api } from '../api/client.ts';
import { Brand } from '../components/brand.tsx';
import { Form, TextField } from '../components/form.tsx';
import { beginOauthLogin } from './oauth.ts';
import { logIn, loginNotice } from './session.ts';
import './login.css';

/** The response of `GET /api/login`. */
interface Choices {
  readonly password: boolean;
  readonly oauth: readonly { readonly id: string; readonly label: string; readonly portal_url: string | null }[];
}

/** Shown if the node does not respond. The form then reports the error. */
const DEFAULT_CHOICES: Choices = { password: true, oauth: [] };

export function LoginPage() {
  const loaded = useSignal<Choices | null>(null);
  const main = useRef<HTMLElement>(null);
  const choices = loaded.value;
  useLayoutEffect(() => {
    document.title = 'Log in · Warren';
    void api
      .get<Choices>('login')
      .catch(() => DEFAULT_CHOICES)
      .then((found) => (loaded.value = found));
  }, []);
  useLayoutEffect(() => main.current?.querySelector<HTMLElement>('input, button')?.focus(), [choices]);
  return (
    <main class="login" ref={main}>
      <h1>
        <Brand />
      </h1>
      {loginNotice.value !== null && <p role="alert">{loginNotice.value}</p>}
      {choices?.oauth.map(({ id, label, portal_url }) => (
        <Form
          key={id}
          submit={choices.oauth.length === 1 ? 'Continue with single sign-on' : `Continue with ${label}`}
          onSubmit={() => (portal_url === null ? beginOauthLogin(id) : location.assign(portal_url))}
        />
      ))}
      {choices?.password && <PasswordForm isPrimary={choices.oauth.length === 0} />}
      {choices?.password === false && choices.oauth.length === 0 && (
        <p>
          Passwords are disabled, and no OAuth 2 login is configured. Set <code>management.oauth_enabled</code>.
        </p>
      )}
    </main>
  );
}

function PasswordForm({ isPrimary }: { readonly isPrimary: boolean }) {
  const username = useSignal('');
  const password = useSignal('');
  return (
    <Form submit="Log in" kind={isPrimary ? 'primary' : 'plain'} onSubmit={() => logIn(username.value, password.value)}>
      <TextField label="Username" value={username} autocomplete="username" isRequired />
      <TextField label="Password" value={password} autocomplete="current-password" type="password" isRequired />
    </Form>
  );
}
