/** The keys below `plugins.rabbitmq_email.`, and the checks that their types cannot express. */
import type { SettingFields, Settings } from '../../plugin-api/index.ts';
import { addressOf, domainOf, HEADER_NAME } from './syntax.ts';

export const fields = {
  email_domains: {
    type: 'map',
    summary: 'For each domain, the exchange that gets its [mail](../plugins/email.md): `NAME` or `VHOST/NAME`.',
  },
  email_headers: {
    type: 'string',
    default: 'subject,from',
    summary: 'Headers of an incoming mail that become headers of its message, separated by commas.',
  },
  server_auth: {
    type: 'boolean',
    default: true,
    summary: 'Requires a login. If false, every client acts as `default_user`.',
  },
  default_user: { type: 'string', default: 'guest', summary: 'The user for mail without a login.' },
  default_pass: { type: 'string', default: 'guest', isSecret: true, summary: 'The password of `default_user`.' },
  server_starttls: { type: 'boolean', summary: 'Offers STARTTLS with `ssl_options.*`, and requires it for logins.' },
  server_name: { type: 'string', summary: 'The name in greetings, instead of the host name.' },
  max_size: {
    type: 'integer',
    default: 10 * 1024 * 1024,
    min: 1,
    max: 512 * 1024 * 1024,
    summary: 'Maximum size of an incoming mail in bytes.',
  },
  idle_timeout: {
    type: 'integer',
    default: 300_000,
    min: 1,
    max: 86_400_000,
    summary: 'Milliseconds after which a silent client or relay is disconnected.',
  },
  email_queues: {
    type: 'map',
    summary: 'For each domain, the queues whose messages are sent: `NAME` or `VHOST/NAME`, separated by commas.',
  },
  email_from: {
    type: 'string',
    default: 'noreply',
    summary: 'The address in `From`. Without `@`, the domain of the queue is added.',
  },
  client_sender: { type: 'string', summary: 'The address that gets bounces, instead of `email_from`.' },
  relay_host: { type: 'string', summary: 'The SMTP server for all outgoing mail.' },
  relay_port: { type: 'integer', min: 1, max: 65_535, summary: 'Its port, instead of 25, or 465 with implicit TLS.' },
  relay_tls: {
    type: 'string',
    summary:
      '`implicit`, or when to use STARTTLS: `always` (default with `relay_user`), `if_available` (default without), `never`.',
  },
  relay_cacertfile: { type: 'string', summary: "Authorities for the relay's certificate, instead of the public ones." },
  relay_user: { type: 'string', summary: 'The login at the relay.' },
  relay_password: { type: 'string', isSecret: true, summary: 'The password of `relay_user`.' },
  retry_timeout: {
    type: 'integer',
    default: 86_400_000,
    min: 0,
    summary: 'Milliseconds after which a mail that still gets 4xx is dead-lettered.',
  },
} as const satisfies SettingFields;

export type EmailSettings = Settings<typeof fields>;

/** An exchange or a queue. */
export interface Resource {
  readonly vhost: string;
  readonly name: string;
}

export interface Outbox extends Resource {
  readonly relayHost: string;
  readonly domain: string;
  /** The addresses in the header and in the envelope. */
  readonly from: string;
  readonly sender: string;
}

const TLS_MODES = ['always', 'if_available', 'never', 'implicit'];
/** With this number, the copied headers always fit into the properties of a message. */
const HEADERS_MAX = 16;

/** Returns the exchanges by domain. @throws Error */
export function exchangesOf({ email_domains }: EmailSettings): ReadonlyMap<string, Resource> {
  return new Map(
    Object.entries(email_domains).map(([domain, text]) => {
      const key = `email_domains.${domain}`;
      return [domainOf(domain) ?? refuse(key, 'a domain in the key'), resourceOf(key, text)];
    }),
  );
}

/** Returns the names in lower case. @throws Error */
export function headerNamesOf({ email_headers }: EmailSettings): readonly string[] {
  const names = email_headers.toLowerCase().match(/[^\s,]+/g) ?? [];
  if (names.length <= HEADERS_MAX && names.every((name) => HEADER_NAME.test(name))) return names;
  return refuse('email_headers', `up to ${HEADERS_MAX} header names, separated by commas`);
}

/** @throws Error */
export function outboxesOf(settings: EmailSettings): readonly Outbox[] {
  const { relay_tls, relay_user, relay_password } = settings;
  if (relay_tls !== null && !TLS_MODES.includes(relay_tls)) refuse('relay_tls', `one of ${TLS_MODES.join(', ')}`);
  if (relay_user !== null && !relay_password) refuse('relay_password', 'a value, because relay_user is set');
  return Object.entries(settings.email_queues).flatMap(([given, queues]) => {
    const key = `email_queues.${given}`;
    const domain = domainOf(given) ?? refuse(key, 'a domain in the key');
    const relayHost = settings.relay_host || refuse('relay_host', 'a value, because email_queues is set');
    const from = addressOf(settings.email_from, domain) ?? refuse('email_from', 'one address');
    const sender = addressOf(settings.client_sender ?? from, domain) ?? refuse('client_sender', 'one address');
    return queues.split(',').map((text) => ({ ...resourceOf(key, text), relayHost, domain, from, sender }));
  });
}

function resourceOf(key: string, text: string): Resource {
  const [, vhost = '/', name] = /^(?:([^/]+)\/)?([^/]+)$/.exec(text.trim()) ?? [];
  try {
    if (name !== undefined) return { vhost: decodeURIComponent(vhost), name: decodeURIComponent(name) };
  } catch {
    // An invalid escape is refused below.
  }
  return refuse(key, 'NAME or VHOST/NAME, with %2F for a slash and %25 for a percent sign');
}

function refuse(key: string, expected: string): never {
  throw new Error(`plugins.rabbitmq_email.${key}: expected ${expected}`);
}
