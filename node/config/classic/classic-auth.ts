/**
 * Translates the settings of authentication in a classic configuration file (advanced.config) into keys of rabbitmq.conf.
 *
 * Most settings only need a prefix: nested lists of `{key, value}` become dotted keys, and other lists get numbers. The
 * values are checked later, by the declarations of the settings.
 */
import type { ClassicApplication, KeyAndText } from './classic-rules.ts';
import type { ErlangTerm } from './erlang-terms.ts';

/**
 * Returns the translation for the application of a backend.
 * @param keyOf returns the key in rabbitmq.conf for a classic key
 * @param special returns the entries of a value that has a form of its own, or null
 */
export function backendApplication(
  prefix: string,
  keyOf: (classicKey: string) => string,
  special: (key: string, value: ErlangTerm, nested: Translate) => readonly KeyAndText[] | null = () => null,
): ClassicApplication {
  const nested: Translate = (classicKey, value) => {
    const key = keyOf(classicKey);
    const entries = special(key, value, nested);
    if (entries !== null) return entries;
    if (value.type !== 'list') return [[key, termText(value)]];
    return value.items.flatMap((item, index) => {
      const [name, inner] = pairOf(item) ?? [index + 1, item];
      return nested(`${key}.${name}`, inner);
    });
  };
  return { entriesOf: (setting) => nested(prefix, { type: 'list', items: [setting], line: setting.line }) };
}

export type Translate = (classicKey: string, value: ErlangTerm) => readonly KeyAndText[];

export const cacheApplication = backendApplication(
  'auth_cache',
  (key) => key,
  (key, value) => (key === 'auth_cache.cached_backend' ? backendEntries(key, value) : null),
);

export const webDispatchApplication: ClassicApplication = {
  rules: {
    auth_backends: (term, _path, output) => {
      for (const [key, text] of backendListEntries('http_dispatch.auth_backends', term)) output.add(key, text, term);
    },
  },
};

/** Renames the TLS options of a backend. */
export function tlsKeyOf(classicKey: string): string {
  return classicKey
    .replace(/\.ssl_options\.server_name_indication$/, '.ssl_options.sni')
    .replace(/\.ssl_hostname_verification$/, '.ssl_options.hostname_verification');
}

/** Translates `auth_backends`: a list of modules, or of `{Authentication, Authorisation}`. */
export function backendListEntries(key: string, list: ErlangTerm): readonly KeyAndText[] {
  return itemsOf(list).flatMap((backend, index) => backendEntries(`${key}.${index + 1}`, backend));
}

function backendEntries(key: string, backend: ErlangTerm): readonly KeyAndText[] {
  const pair = pairOf(backend);
  if (pair === null) return [[key, termText(backend)]];
  return [
    [`${key}.authn`, pair[0]],
    [`${key}.authz`, itemsOf(pair[1]).map(termText).join(', ')],
  ];
}

export function pairOf(term: ErlangTerm): readonly [name: string, value: ErlangTerm] | null {
  const [name, value, more] = term.type === 'tuple' ? term.items : [];
  return name === undefined || value === undefined || more !== undefined ? null : [termText(name), value];
}

export function itemsOf(term: ErlangTerm): readonly ErlangTerm[] {
  return 'items' in term ? term.items : [term];
}

export function termText(term: ErlangTerm): string {
  if (term.type === 'atom') return term.name;
  return 'items' in term ? sourceOf(term) : String(term.value);
}

/** Writes a term in Erlang syntax. */
export function sourceOf(term: ErlangTerm): string {
  if (term.type === 'list') return `[${term.items.map(sourceOf).join(', ')}]`;
  if (term.type === 'tuple') return `{${term.items.map(sourceOf).join(', ')}}`;
  if (term.type === 'number') return String(term.value);
  if (term.type !== 'atom') return `"${term.value.replace(/["\\]/g, '\\$&')}"`;
  return /^[a-z]\w*$/.test(term.name) ? term.name : `'${term.name.replace(/['\\]/g, '\\$&')}'`;
}
