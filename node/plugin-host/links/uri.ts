/** Parses the URI of a broker. Source: RabbitMQ's "URI Specification" and "URI Query Parameters". Pure. */
import type { BrokerUri } from '../../plugin-api/index.ts';

const FORM = /^amqp(s?):\/\/(?:([^/?:]*)(?::([^/?]*))?@)?(\[[^\]]+\]|[^:/?@]*)(?::(\d+))?(?:\/([^/?@]*))?(?:\?(.*))?$/;
const FILE_KEYS = ['cacertfile', 'certfile', 'keyfile'];
const RANGES = { heartbeat: [0, 65_535], connection_timeout: [1, 3_600_000], frame_max: [0, 2 ** 32 - 1] } as const;
const CHOICES = { auth_mechanism: ['plain', 'amqplain', 'external'], verify: ['verify_peer', 'verify_none'] };

export interface ParsedUri extends BrokerUri {
  /** Null for this cluster. */
  readonly host: string | null;
  readonly port: number;
  readonly isTls: boolean;
  readonly user: string;
  readonly password: string;
  readonly query: URLSearchParams;
}

/**
 * @param mayNameFiles false for a user who must not make the node read its files
 * @throws Error, whose text has nothing of the URI, because that may contain a password
 */
export function parseUri(text: string, mayNameFiles = true): ParsedUri {
  text = text.replace(/^amqps?:/i, (scheme) => scheme.toLowerCase());
  const [whole, tls, user = 'guest', password = 'guest', host = '', port, path, search = ''] = FORM.exec(text) ?? [];
  const scheme = /^(?!amqps?:)([a-z][a-z\d+]{0,15}):\/\//.exec(text)?.[1];
  if (scheme !== undefined) throw new Error(`the scheme '${scheme}' is not supported, expected amqp or amqps`);
  // A password with a raw `?` would be read as a port, which is shown, and a query.
  if (whole === undefined || /^[^=]*@/.test(search)) {
    throw new Error('expected amqp[s]://[user:password@][host[:port]][/vhost][?query]');
  }
  if (port !== undefined && !(Number(port) >= 1 && Number(port) <= 65_535)) {
    throw new Error('expected a port from 1 to 65535');
  }
  const query = new URLSearchParams(search.replaceAll('+', '%2B'));
  for (const [key, [min, max]] of Object.entries(RANGES)) {
    const value = query.get(key) ?? String(min);
    if (!/^\d+$/.test(value) || Number(value) < min || Number(value) > max) {
      throw new Error(`${key}: expected a number from ${min} to ${max}`);
    }
  }
  for (const [key, choices] of Object.entries(CHOICES)) {
    if (query.getAll(key).some((value) => !choices.includes(value.toLowerCase()))) {
      throw new Error(`${key}: expected one of ${choices.join(', ')}`);
    }
  }
  const file = FILE_KEYS.find((key) => query.has(key));
  if (file !== undefined && !mayNameFiles) throw new Error(`${file}: only an administrator may name a file`);
  return {
    shown: `amqp${tls}://${host}${port === undefined ? '' : `:${port}`}${path === undefined ? '' : `/${path}`}`,
    vhost: path ? unescaped(path) : null,
    host: host === '' && port === undefined ? null : host.replace(/^\[|\]$/g, '') || 'localhost',
    port: Number(port ?? (tls === 's' ? 5671 : 5672)),
    isTls: tls === 's',
    user: unescaped(user),
    password: unescaped(password),
    query,
  };
}

function unescaped(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    throw new Error('expected UTF-8 in hexadecimal digits after each %');
  }
}
