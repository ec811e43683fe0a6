/** Chooses the server and the login of an exchange. Its policy overrides its arguments, which override the settings. */
import type { Exchange, OutboundAddress, SettingFields, Settings } from '../../plugin-api/index.ts';

export const settings = {
  host: { type: 'string', default: 'localhost', summary: 'The [PostgreSQL server](../plugins/postgresql.md).' },
  port: { type: 'integer', default: 5432, min: 1, max: 65_535, summary: 'Its port.' },
  dbname: { type: 'string', default: 'postgres', summary: 'The database whose notifications are published.' },
  user: { type: 'string', default: 'postgres', summary: 'The role that logs in.' },
  password: { type: 'string', isSecret: true, summary: 'Its password.' },
  ssl: { type: 'boolean', summary: "Requires TLS, and verifies the server's certificate and name." },
  cacertfile: { type: 'string', summary: 'Authorities for that certificate, instead of the public ones.' },
  timeout: {
    type: 'integer',
    default: 30_000,
    min: 100,
    max: 3_600_000,
    summary: 'Milliseconds after which a connection without an answer or a notification is closed.',
  },
} as const satisfies SettingFields;

export type Server = Settings<typeof settings> & OutboundAddress;

/** The settings that are also arguments and policy keys. */
const KEYS = ['host', 'port', 'dbname', 'user', 'password', 'ssl'] as const;
type Key = (typeof KEYS)[number];

export const policyKeys = Object.fromEntries(KEYS.map((key) => [`pgsql-listen-${key}`, settings[key]]));

/** Returns the server, or a text about an invalid value. */
export function serverOf(exchange: Exchange, configured: Settings<typeof settings>): Server | string {
  const ofPolicy: Partial<Server> = {};
  const ofClient: Partial<Server> = {};
  for (const key of KEYS) {
    for (const [values, name, given] of [
      [ofPolicy, `pgsql-listen-${key}`, exchange.policy],
      [ofClient, `x-${key}`, exchange.arguments],
    ] as const) {
      if (given[name] === undefined) continue;
      const { value, expected } = parse(key, given[name]);
      if (value === undefined) return `${name}: expected ${expected}`;
      Object.assign(values, { [key]: value });
    }
  }
  // Another user or database counts like another host, because the server may trust the address of the node.
  const isFromClient = KEYS.some((key) => key in ofClient && !(key in ofPolicy));
  const server = { ...configured, ...ofClient, ...ofPolicy, isFromClient };
  const isConfigured =
    server.host === configured.host && server.port === configured.port && (server.ssl || !configured.ssl);
  const password = isFromClient
    ? ofClient.password
    : (ofPolicy.password ?? (isConfigured ? configured.password : null));
  return { ...server, password: password ?? null };
}

/** Accepts numbers and booleans also as strings. The value is undefined if it is invalid. */
function parse(key: Key, given: unknown): { value: unknown; expected: string } {
  const text = typeof given === 'object' ? '' : String(given);
  if (key === 'ssl') return { value: [true, false].find((each) => `${each}` === text), expected: 'true or false' };
  if (key === 'port') {
    const isPort = /^[1-9]\d*$/.test(text) && Number(text) <= settings.port.max;
    return { value: isPort ? Number(text) : undefined, expected: 'a number from 1 to 65535' };
  }
  // NUL would add a parameter to the startup message. `pg` replaces an empty name with a variable of the environment.
  const isValid = text === given && !text.includes('\0') && (text !== '' || key === 'password');
  return { value: isValid ? text : undefined, expected: 'a string that is not empty and has no NUL' };
}
