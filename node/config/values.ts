/**
 * Parses the value of a setting: integers, booleans, sizes, ports, choices. In: the text from a line of
 * rabbitmq.conf, an environment variable or `--set`. Out: the typed value, or null if the text is invalid.
 * The caller then reports `expected`.
 *
 * Source: RabbitMQ 3.13's rabbit.schema and its information units (`k`, `M`, `G`, `KiB` are powers of 1024;
 * `KB`, `MB`, `GB` powers of 1000).
 */
import { Secret } from './secret.ts';

export interface ValueType<T> {
  /** Completes the text "expected ...". */
  readonly expected: string;
  /** Set if the text must never be written to a log or a message. */
  readonly isSecret?: true;
  parse(text: string): T | null;
}

export function integer(min: number, max: number): ValueType<number> {
  return {
    expected: `an integer from ${min} to ${max}`,
    parse: (text) => {
      if (!/^-?\d{1,16}$/.test(text)) return null;
      const value = Number(text);
      return value >= min && value <= max ? value : null;
    },
  };
}

export function orInfinity(finite: ValueType<number>): ValueType<number> {
  return {
    expected: `${finite.expected}, or infinity`,
    parse: (text) => (text === 'infinity' ? Infinity : finite.parse(text)),
  };
}

export const boolean: ValueType<boolean> = {
  expected: 'true or false',
  parse: (text) => {
    if (/^(true|on|yes)$/i.test(text)) return true;
    if (/^(false|off|no)$/i.test(text)) return false;
    return null;
  },
};

export const text: ValueType<string> = { expected: 'a string', parse: (value) => value };

export const filledText: ValueType<string> = {
  expected: 'a non-empty string',
  parse: (value) => (value === '' ? null : value),
};

export const headerValue: ValueType<string> = {
  expected: 'printable ASCII characters',
  parse: (value) => (/^[\t -~]*$/.test(value) ? value : null),
};

/** A password, a key, or a URI that contains one. */
export const secret: ValueType<Secret> = {
  expected: 'a non-empty string',
  isSecret: true,
  parse: (value) => (value === '' ? null : new Secret(value)),
};

export function oneOf<const T extends string>(...choices: readonly T[]): ValueType<T> {
  return {
    expected: `one of ${choices.join(', ')}`,
    parse: (value) => choices.find((choice) => choice === value) ?? null,
  };
}

const factorByUnit: Readonly<Record<string, number>> = {
  '': 1,
  b: 1,
  k: 1024,
  ki: 1024,
  kib: 1024,
  m: 1024 ** 2,
  mi: 1024 ** 2,
  mib: 1024 ** 2,
  g: 1024 ** 3,
  gi: 1024 ** 3,
  gib: 1024 ** 3,
  t: 1024 ** 4,
  ti: 1024 ** 4,
  tib: 1024 ** 4,
  kb: 1000,
  mb: 1000 ** 2,
  gb: 1000 ** 3,
  tb: 1000 ** 4,
};

/** Parses a size: `50MB`, `1GiB`, `600Mi` or `1048576`. */
export const byteSize: ValueType<number> = {
  expected: 'a size in bytes, optionally with a unit (50MB, 1GiB, 1048576)',
  parse: (value) => {
    const match = /^(\d{1,15})\s*([A-Za-z]{0,3})$/.exec(value);
    if (match === null) return null;
    const factor = factorByUnit[match[2]!.toLowerCase()];
    if (factor === undefined) return null;
    const bytes = Number(match[1]) * factor;
    return Number.isSafeInteger(bytes) ? bytes : null;
  },
};

/** Parses a fraction: `0.4`, `1.5`, or `40%`. */
export function fraction(min: number, max: number): ValueType<number> {
  return {
    expected: `a number from ${min} to ${max}`,
    parse: (value) => {
      const match = /^(\d{1,6}(?:\.\d{1,9})?)(%?)$/.exec(value);
      if (match === null) return null;
      const number = Number(match[1]) / (match[2] === '%' ? 100 : 1);
      return number >= min && number <= max ? number : null;
    },
  };
}

/** An address on which a listener accepts connections. */
export interface ListenAddress {
  /** Null for all interfaces, IPv6 and IPv4. */
  readonly host: string | null;
  /** 0 uses any free port. */
  readonly port: number;
  /**
   * False for the built-in default. If its port is taken, the node starts without this listener and logs a
   * warning.
   */
  readonly isExplicit: boolean;
}

export const port: ValueType<number> = { ...integer(0, 65535), expected: 'a port from 0 to 65535, 0 for any free one' };

/** Parses `5672`, `127.0.0.1:5672`, `:::5672`, `[::1]:5672` or `localhost:5672`. */
export const listenAddress: ValueType<ListenAddress> = {
  expected: 'a port (5672) or an address with a port (127.0.0.1:5672, [::1]:5672), port 0 for any free one',
  parse: (value) => {
    const colon = value.lastIndexOf(':');
    const number = port.parse(value.slice(colon + 1));
    if (number === null) return null;
    if (colon === -1) return { host: null, port: number, isExplicit: true };
    const host = value.slice(0, colon).replace(/^\[(.*)\]$/, '$1');
    if (!/^[A-Za-z0-9.:_%-]+$/.test(host)) return null;
    return { host, port: number, isExplicit: true };
  },
};

export const listenAddressOrNone: ValueType<ListenAddress | 'none'> = {
  expected: `none, or ${listenAddress.expected}`,
  parse: (value) => (value === 'none' ? value : listenAddress.parse(value)),
};

/** Adds one key of a family such as `listeners.tcp.*`. Returns null if its value is invalid. */
export function addListener(
  listeners: readonly ListenAddress[],
  suffix: string,
  value: string,
): readonly ListenAddress[] | null {
  if (suffix === '') return value === 'none' ? [] : null;
  const listener = listenAddress.parse(value);
  return listener === null ? null : [...listeners, listener];
}

/** Combines the settings `ip` and `port` of a listener. */
export function addressOf(host: string | null, port: number | null, defaultPort: number): ListenAddress {
  return { host, port: port ?? defaultPort, isExplicit: port !== null };
}

export const urlPath: ValueType<string> = {
  expected: 'the path of a URL',
  parse: (value) => (/^[A-Za-z0-9._~/-]+$/.test(value) ? `/${value.split('/').filter(Boolean).join('/')}` : null),
};

/** Parses `name@host`, with RabbitMQ's character set. If the host is missing, this host is added later. */
export const nodeName: ValueType<string> = {
  expected: 'a node name (rabbit@host)',
  parse: (value) => (/^[A-Za-z0-9._-]{1,127}(@[A-Za-z0-9._:-]{1,127})?$/.test(value) ? value : null),
};
