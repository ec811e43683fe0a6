/** Chooses the database and the login of an exchange. Its policy overrides its arguments, which override the settings. */
import type { Exchange, OutboundAddress, SettingFields, Settings } from '../../plugin-api/index.ts';

export const settings = {
  host: { type: 'string', default: 'localhost', summary: 'The [InfluxDB server](../plugins/influxdb.md).' },
  port: { type: 'integer', default: 8086, min: 1, max: 65_535, summary: 'Its port.' },
  scheme: { type: 'string', default: 'http', summary: '`http` or `https`.' },
  version: { type: 'integer', default: 1, min: 1, max: 3, summary: 'The major version of InfluxDB.' },
  dbname: { type: 'string', default: 'influxdb', summary: 'The database; in version 2, the bucket.' },
  org: { type: 'string', summary: 'The organization, for version 2.' },
  user: { type: 'string', default: 'rabbitmq', summary: 'The user, for version 1.' },
  password: { type: 'string', default: 'influxdb', isSecret: true, summary: 'Its password.' },
  token: { type: 'string', isSecret: true, summary: 'An API token, instead of user and password.' },
  mime_match: { type: 'boolean', default: true, summary: 'Stores only messages of the type `application/json`.' },
  cacertfile: { type: 'string', summary: "Authorities for the server's certificate, instead of the public ones." },
  timeout: {
    type: 'integer',
    default: 30_000,
    min: 100,
    max: 3_600_000,
    summary: 'Time limit of a request in milliseconds, and the pause of points that exceed a limit of the server.',
  },
  max_bytes: { type: 'integer', default: 1024 ** 3, min: 1, summary: 'Limit of the waiting points of each exchange.' },
} as const satisfies SettingFields;

export interface Target extends Settings<typeof settings>, OutboundAddress {
  /** The keys of a message that become tags instead of fields. */
  readonly tags: ReadonlySet<string>;
}

const CONNECTION_KEYS = ['host', 'port', 'scheme', 'version', 'dbname', 'org', 'user', 'password', 'token'] as const;
/** The settings that are also arguments and policy keys. */
const KEYS = [...CONNECTION_KEYS, 'mime_match'] as const;
type Key = (typeof KEYS)[number];

export const policyKeys = Object.fromEntries(KEYS.map((key) => [nameOf('influxdb', key), settings[key]]));

/** Returns the target, or a text about an invalid value. */
export function targetOf(exchange: Exchange, configured: Settings<typeof settings>): Target | string {
  const ofPolicy: Partial<Target> = {};
  const ofClient: Partial<Target> = {};
  for (const key of KEYS) {
    for (const [values, name, given] of [
      [ofPolicy, nameOf('influxdb', key), exchange.policy],
      [ofClient, nameOf('x', key), exchange.arguments],
    ] as const) {
      if (given[name] === undefined) continue;
      const { value, expected } = parse(key, given[name]);
      if (value === undefined) return `${name}: expected ${expected}`;
      Object.assign(values, { [key]: value });
    }
  }
  // Tags identify a point. If a policy could change them, a retry could create a duplicate.
  const tags = exchange.arguments['x-tags'] ?? '';
  if (typeof tags !== 'string') return 'x-tags: expected a string with keys, separated by commas';
  // Another database counts like another host, because the server may need no login.
  const isFromClient = CONNECTION_KEYS.some((key) => key in ofClient && !(key in ofPolicy));
  const target = { ...configured, ...ofClient, ...ofPolicy, isFromClient };
  const { host, port, scheme } = target;
  if (scheme !== 'http' && scheme !== 'https') return 'scheme: expected http or https';
  const isConfigured =
    host === configured.host && port === configured.port && [configured.scheme, 'https'].includes(scheme);
  const ofOperator = isConfigured && !('password' in ofPolicy || 'token' in ofPolicy) ? configured : ofPolicy;
  const { password = '', token = null } = isFromClient ? ofClient : ofOperator;
  return { ...target, password, token, tags: new Set(tags.split(',').map((tag) => tag.trim())) };
}

function nameOf(prefix: string, key: Key): string {
  return `${prefix}-${key.replace('_', '-')}`;
}

/** Accepts numbers and booleans also as strings. The value is undefined if it is invalid. */
function parse(key: Key, given: unknown): { value: unknown; expected: string } {
  const field = settings[key];
  const text = typeof given === 'object' ? '' : String(given);
  if (field.type === 'boolean')
    return { value: [true, false].find((each) => `${each}` === text), expected: 'true or false' };
  if (field.type === 'integer') {
    const isInRange = /^[1-9]\d*$/.test(text) && Number(text) <= field.max;
    return { value: isInRange ? Number(text) : undefined, expected: `a number from 1 to ${field.max}` };
  }
  const isValid = text === given && !/\p{Cc}/u.test(text);
  return { value: isValid ? text : undefined, expected: 'a string without control characters' };
}
