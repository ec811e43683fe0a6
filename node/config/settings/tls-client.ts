/** Declares the TLS settings of connections that a node opens to another server, such as a backend for authentication. */
import { Secret } from '../secret.ts';
import { family, type Setting } from '../setting.ts';
import { boolean, filledText, integer, oneOf } from '../values.ts';

export interface TlsClientOptions {
  /** False: any certificate is accepted. */
  readonly isVerified: boolean;
  /** PEM files. Null selects the authorities that Node.js trusts, and no client certificate. */
  readonly caFile: string | null;
  readonly certFile: string | null;
  readonly keyFile: string | null;
  readonly keyPassword: Secret | null;
  /** The name that the certificate must have. Null: the host of the server. */
  readonly serverName: string | null;
  /** False: the certificate may be for another host. */
  readonly isHostVerified: boolean;
}

export const defaultTlsClientOptions: TlsClientOptions = {
  isVerified: true,
  caFile: null,
  certFile: null,
  keyFile: null,
  keyPassword: null,
  serverName: null,
  isHostVerified: true,
};

type Change = (text: string) => Partial<TlsClientOptions> | null;

function filled(change: (text: string) => Partial<TlsClientOptions>): Change {
  return (text) => (filledText.parse(text) === null ? null : change(text));
}

/** Returns the parser of an option with two values. The parser returns null for any other text. */
function choice(yes: string, no: string, change: (isYes: boolean) => Partial<TlsClientOptions>): Change {
  return (text) => (oneOf(yes, no).parse(text) === null ? null : change(text === yes));
}

/** The parser of each option, by the last part of its key. */
const changes: Readonly<Record<string, Change>> = {
  verify: choice('verify_peer', 'verify_none', (isVerified) => ({ isVerified })),
  peer_verification: choice('verify_peer', 'verify_none', (isVerified) => ({ isVerified })),
  hostname_verification: (text) =>
    oneOf('wildcard', 'none').parse(text) === null ? null : { isHostVerified: text !== 'none' },
  cacertfile: filled((caFile) => ({ caFile })),
  certfile: filled((certFile) => ({ certFile })),
  keyfile: filled((keyFile) => ({ keyFile })),
  password: (text) => ({ keyPassword: new Secret(text) }),
  sni: (text) => (text === 'none' || text === 'disable' ? { isHostVerified: false } : { serverName: text }),
  // These options have no effect: a server always has a certificate, and OpenSSL limits the depth itself.
  fail_if_no_peer_cert: (text) => (boolean.parse(text) === null ? null : {}),
  depth: (text) => (integer(0, 255).parse(text) === null ? null : {}),
};

/** @param server for the documentation: `the HTTP backend` */
export function tlsClientSetting(prefix: string, server: string): Setting<TlsClientOptions> {
  return family<TlsClientOptions>({
    key: `${prefix}.*`,
    prefix,
    suffixes: Object.keys(changes),
    empty: defaultTlsClientOptions,
    default: defaultTlsClientOptions,
    defaultText: 'verify_peer, with the certificate authorities of Node.js',
    expected:
      '`verify`: verify_peer or verify_none; `hostname_verification`: wildcard or none; `cacertfile`, `certfile`, `keyfile`: a PEM file; `password`; `sni`: a host name',
    doc: `TLS of connections to ${server}: \`${prefix}.cacertfile\` has the certificate authorities that are trusted, \`certfile\`, \`keyfile\` and \`password\` the certificate of this node if the server asks for one. \`verify_none\` accepts every certificate, and with it every attacker on the network.`,
    add: withTlsOption,
  });
}

/** Returns the options with one of them changed, or null if its name or its value is invalid. */
export function withTlsOption(options: TlsClientOptions, name: string, text: string): TlsClientOptions | null {
  const change = Object.hasOwn(changes, name) ? (changes[name]?.(text) ?? null) : null;
  return change === null ? null : { ...options, ...change };
}
