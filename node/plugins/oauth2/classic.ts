/** Translates the section of the OAuth 2 backend in advanced.config into keys of rabbitmq.conf. */
import { backendApplication, itemsOf, pairOf, type Translate, termText } from '../../config/classic/classic-auth.ts';
import type { KeyAndText } from '../../config/classic/classic-rules.ts';
import type { ErlangTerm } from '../../config/classic/erlang-terms.ts';

export const oauth2Application = backendApplication('auth_oauth2', keyOf, (key, value, nested) => {
  if (key === 'auth_oauth2.resource_servers')
    return itemsOf(value).flatMap((server) => serverEntries(key, server, nested));
  if (key.includes('.scope_aliases.')) {
    const scopes = itemsOf(value).map((scope) => termText(scope).replaceAll(' ', '%20'));
    return [[key, scopes.join(' ')]];
  }
  return key.includes('.signing_keys.') ? [signingKeyEntry(key, value)] : null;
});

/** Most of the renamed keys also exist for each resource server. */
function keyOf(classicKey: string): string {
  return classicKey
    .replace(/^(auth_oauth2(?:\.resource_servers\.[^.]+)?)\.extra_scopes_source$/, '$1.additional_scopes_key')
    .replace(/^(auth_oauth2(?:\.resource_servers\.[^.]+)?)\.key_config$/, '$1')
    .replace(
      /^auth_oauth2\.(cacertfile|verify|\w+_verification|depth|crl_check|fail_if_no_peer_cert)$/,
      'auth_oauth2.https.$1',
    );
}

/** Translates `Id => Settings`. An id may contain dots, but the name in a key may not. */
function serverEntries(prefix: string, server: ErlangTerm, nested: Translate): readonly KeyAndText[] {
  const [id, settings] = pairOf(server) ?? [termText(server), null];
  const key = `${prefix}.${id.replaceAll('.', '%2E')}`;
  return [[`${key}.id`, id], ...(settings === null ? [] : nested(key, settings))];
}

/** Translates a signing key: `{pem_file, Path}`, `{pem, Text}`, `{json, Text}` or `{map, #{...}}`. */
function signingKeyEntry(key: string, value: ErlangTerm): KeyAndText {
  const [form, content] = pairOf(value) ?? ['pem', value];
  if (form === 'pem_file') return [key, termText(content)];
  const inlineKey = key.replace('signing_keys', 'inline_signing_keys');
  if (form !== 'map') return [inlineKey, termText(content)];
  return [inlineKey, JSON.stringify(Object.fromEntries(itemsOf(content).map((field) => itemsOf(field).map(termText))))];
}
