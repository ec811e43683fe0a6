/**
 * Translates the classic TLS options of a listener into keys of rabbitmq.conf.
 *
 * Source: Erlang's manuals of ssl, ssl_crl_cache and ssl_crl_hash_dir.
 */
import { UNSUPPORTED_CHECKS } from '../settings/tls.ts';
import { each, group, list, type Rule, type Rules, value, values } from './classic-rules.ts';
import { pairOf, scalarText } from './classic-terms.ts';
import type { ErlangTerm } from './erlang-terms.ts';

export function tlsRules(prefix: string): Rules {
  const identity = ['certfile', 'keyfile', 'password'];
  const ciphers = `${prefix}.ciphers`;
  return {
    ...values(`${prefix}.`, ...identity, 'cacertfile', 'verify', 'fail_if_no_peer_cert', 'depth', 'crl_check'),
    ...values(`${prefix}.`, 'dhfile', 'honor_cipher_order', 'reuse_sessions', 'client_renegotiation'),
    // Only their presence matters: a listener that would need them refuses to start.
    ...Object.fromEntries(UNSUPPORTED_CHECKS.map((name) => [name, value(`${prefix}.${name}`, () => 'set')])),
    crl_cache: crlCache(prefix),
    versions: list(`${prefix}.versions`),
    eccs: list(`${prefix}.eccs`),
    supported_groups: list(`${prefix}.supported_groups`),
    signature_algs: list(`${prefix}.signature_algs`, signatureText),
    ciphers: (term, path, output) => {
      if (term.type !== 'string') list(ciphers, cipherText)(term, path, output);
      else
        for (const [index, name] of term.value.split(':').entries()) output.add(`${ciphers}.${index + 1}`, name, term);
    },
    // Checks of clients for a single host cause only a warning. A client can avoid them by naming no host.
    sni_hosts: each(() => (term, path, output) => {
      const [host, options] = itemsOf(term);
      if (host?.type !== 'string' || options === undefined) output.ignore(path, term);
      else group(values(`${prefix}.sni_hosts.${host.value}.`, ...identity))(options, path, output);
    }),
  };
}

/** `{ssl_crl_cache, {internal, [{http, 5000}]}}` or `{ssl_crl_hash_dir, {internal, [{dir, "/etc/crl"}]}}` */
function crlCache(prefix: string): Rule {
  const source =
    (index: number, type: string, option: string): Rule =>
    (term, path, output) => {
      output.add(`${prefix}.crl_sources.${index}`, type, term);
      value(`${prefix}.crl_sources.${index}.${option}`)(term, path, output);
    };
  const sources = each((index) => (term, path, output) => {
    const rules = { http: source(index, 'http', 'timeout'), dir: source(index, 'dir', 'path') };
    group(rules)({ type: 'list', items: [term], line: term.line }, path, output);
  });
  return (term, path, output) => {
    const [module = term, handle = term] = itemsOf(term);
    const [, options] = itemsOf(handle);
    const isKnown = ['ssl_crl_cache', 'ssl_crl_hash_dir'].includes(scalarText(module) ?? '');
    if (isKnown && options !== undefined) sources(options, path, output);
    else output.add(`${prefix}.crl_cache`, 'set', term);
  };
}

/** Returns the IANA name of `{ecdhe_rsa, aes_256_gcm, aead, sha384}`, or of a map with these four values. */
function cipherText(term: ErlangTerm): string | null {
  if (term.type !== 'tuple' && term.type !== 'list') return scalarText(term);
  const field = (name: string) => term.items.map(pairOf).find((pair) => pair?.name === name)?.value ?? term;
  const parts = term.type === 'tuple' ? term.items : ['key_exchange', 'cipher', 'mac', 'prf'].map(field);
  const [exchange, cipher, mac, prf] = parts.map(scalarText);
  const hash = mac === 'aead' || mac === 'null' ? prf : mac;
  return `TLS_${exchange === 'any' ? '' : `${exchange}_WITH_`}${cipher}_${hash}`.toUpperCase();
}

/** Returns OpenSSL's name of `{sha256, rsa}`. Other names are the same in Erlang and OpenSSL. */
function signatureText(term: ErlangTerm): string | null {
  if (term.type !== 'tuple') return scalarText(term);
  const [hash, key] = term.items.map(scalarText);
  return `${key}+${hash === 'sha' ? 'sha1' : hash}`.toUpperCase();
}

function itemsOf(term: ErlangTerm): readonly ErlangTerm[] {
  return term.type === 'tuple' ? term.items : [];
}
