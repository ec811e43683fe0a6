/** The parameter `shovel`: its keys, and the form in which a run uses it. Source: RabbitMQ's "Dynamic Shovels". */
import type { AckMode, Fields, Json, ParameterComponent, ParameterField, Properties } from '../../plugin-api/index.ts';

export type Value = Readonly<Record<string, Json | undefined>>;

const NAME = { type: 'name' } as const;
const FLAG = { type: 'boolean' } as const;
const OBJECT = { type: 'object' } as const;
const ANY = { type: 'json' } as const;
const PREFETCH = { type: 'integer', min: 0 } as const;
/** The limit of AMQP. RabbitMQ accepts larger values. */
const PREFETCH_MAX = 65_535;
const SIDE: Readonly<Record<string, ParameterField>> = {
  uri: { type: 'uris', isRequired: true },
  protocol: NAME,
  queue: NAME,
  'queue-args': OBJECT,
  exchange: NAME,
  'exchange-key': NAME,
  predeclared: FLAG,
  declarations: ANY,
};
/** These keys are also accepted without the prefix of their side. */
const RENAMED: Readonly<Record<string, ParameterField>> = {
  'src-prefetch-count': PREFETCH,
  'src-delete-after': ANY,
  'dest-publish-properties': OBJECT,
  'dest-add-forward-headers': FLAG,
  'dest-add-timestamp-header': FLAG,
};
/** `check` refuses these with a better text than that for unknown keys. */
const AMQP10_KEYS = [
  ...['src-address', 'dest-address'],
  ...['dest-properties', 'dest-application-properties', 'dest-message-annotations'],
];
const METHODS = [
  ...['queue.declare', 'queue.bind', 'queue.unbind', 'queue.purge', 'queue.delete'],
  ...['exchange.declare', 'exchange.bind', 'exchange.unbind', 'exchange.delete'],
];
const PROTOCOLS = ['amqp091', 'local'];
const TEXT_PROPERTIES = [
  ...['content_type', 'content_encoding', 'correlation_id', 'reply_to', 'expiration', 'message_id', 'type'],
  ...['user_id', 'app_id', 'cluster_id'],
];
const NUMBER_PROPERTIES = new Map([
  ['delivery_mode', 2],
  ['priority', 255],
  ['timestamp', Number.MAX_SAFE_INTEGER],
]);

export const component: ParameterComponent = {
  name: 'shovel',
  fields: {
    ...Object.fromEntries(
      Object.entries(SIDE).flatMap(([key, it]) => [`src-${key}`, `dest-${key}`].map((k) => [k, it])),
    ),
    ...Object.fromEntries(Object.entries(RENAMED).flatMap(([key, it]) => [key, olderName(key)].map((k) => [k, it]))),
    'src-consumer-args': OBJECT,
    ...Object.fromEntries(AMQP10_KEYS.map((key) => [key, ANY])),
    'ack-mode': { type: 'name', oneOf: ['on-confirm', 'on-publish', 'no-ack'] },
    'reconnect-delay': { type: 'number', min: 0 },
  },
  check(value) {
    const has = (key: string): boolean => value[key] !== undefined;
    for (const side of ['src', 'dest']) {
      const protocol = String(value[`${side}-protocol`] ?? 'amqp091');
      if (!PROTOCOLS.includes(protocol)) {
        return `${side}-protocol: shovels do not support '${protocol}', expected ${PROTOCOLS.join(' or ')}`;
      }
      if (has(`${side}-exchange`) && has(`${side}-queue`))
        return `Cannot specify '${side}-exchange' and '${side}-queue'`;
      const declarations = value[`${side}-declarations`] ?? [];
      if (!Array.isArray(declarations) || declarations.some((it) => !METHODS.includes(it?.method))) {
        return `${side}-declarations: expected a list of objects with a method, one of ${METHODS.join(', ')}`;
      }
    }
    const foreign = AMQP10_KEYS.find(has);
    if (foreign !== undefined) return `${foreign}: a key of amqp10, which shovels do not support`;
    if (!has('src-exchange') && !has('src-queue')) return "Must specify 'src-exchange' or 'src-queue'";
    const after = renamed(value, 'src-delete-after') ?? 'never';
    if (after !== 'never' && after !== 'queue-length' && !isUpTo(Number.MAX_SAFE_INTEGER, after)) {
      return 'src-delete-after: expected never, queue-length or a number that is not negative';
    }
    if (typeof after === 'number' && value['ack-mode'] === 'no-ack') {
      return "Cannot specify 'no-ack' and numerical 'delete-after'";
    }
    if (after === 'never' && isLoop(shovelOf(value, false))) {
      return 'the destination is the source, so the shovel would forward the same messages for ever';
    }
    return Object.entries(renamed(value, 'dest-publish-properties') ?? {}).flatMap(propertyProblem)[0] ?? null;
  },
};

/** Returns whether every message returns to the source, whatever else is bound. */
function isLoop({ source, destination: { uris, queue, exchange, key } }: Shovel): boolean {
  if (!source.uris.some((uri) => uris.map(placeOf).includes(placeOf(uri)))) return false;
  // Without a destination, a message goes to the exchange and the key that have brought it to the source.
  if ((queue ?? exchange ?? key) === undefined) return true;
  if (source.queue !== undefined) return source.queue !== '' && source.queue === (queue ?? (exchange === '' && key));
  const isSameExchange = queue === undefined && (exchange ?? source.exchange) === source.exchange;
  return isSameExchange && (key === undefined || key === (source.key ?? '') || source.key === '#');
}

/** Returns the host, the port and the virtual host of a URI. */
function placeOf(uri: string): string {
  const [, tls, host = '', port, path] =
    /^amqp(s?):\/\/(?:[^/?]*@)?([^/?]*?)(?::(\d+))?(?:\/([^?]*))?(?:\?|$)/i.exec(uri) ?? [];
  return JSON.stringify([
    host.toLowerCase(),
    host && (port ?? (tls ? '5671' : '5672')),
    decodeURIComponent(path || '/'),
  ]);
}

function propertyProblem([key, value]: [string, unknown]): string | [] {
  const max = NUMBER_PROPERTIES.get(key);
  if (max !== undefined) return isUpTo(max, value) ? [] : `property ${key}: expected a number from 0 to ${max}`;
  if (!TEXT_PROPERTIES.includes(key)) {
    return `property ${key}: expected one of ${[...TEXT_PROPERTIES, ...NUMBER_PROPERTIES.keys()].join(', ')}`;
  }
  const isText = typeof value === 'string' && Buffer.byteLength(value) <= 255;
  return isText ? [] : `property ${key}: expected a string of at most 255 bytes`;
}

function isUpTo(max: number, value: unknown): boolean {
  return Number.isInteger(value) && (value as number) >= 0 && (value as number) <= max;
}

function olderName(key: string): string {
  return key.replace(/^(src|dest)-/, '');
}

function renamed(value: Value, key: string): Json | undefined {
  return value[key] ?? value[olderName(key)];
}

export function camelCase(key: string): string {
  return key.replace(/_(.)/g, (_all, letter: string) => letter.toUpperCase());
}

export interface Side {
  readonly uris: readonly string[];
  readonly queue: string | undefined;
  readonly queueArguments: Fields;
  readonly exchange: string | undefined;
  readonly key: string | undefined;
  readonly isPredeclared: boolean;
  readonly declarations: readonly Fields[];
}

export type Shovel = ReturnType<typeof shovelOf>;

/** @param value a valid one. The casts rely on `component` */
export function shovelOf(value: Value, isPredeclared: boolean) {
  const sideOf = (side: string): Side => ({
    uris: [value[`${side}-uri`]].flat() as string[],
    queue: value[`${side}-queue`] as string | undefined,
    queueArguments: { ...(value[`${side}-queue-args`] as Fields) },
    exchange: value[`${side}-exchange`] as string | undefined,
    key: value[`${side}-exchange-key`] as string | undefined,
    isPredeclared: (value[`${side}-predeclared`] ?? isPredeclared) === true,
    declarations: (value[`${side}-declarations`] ?? []) as Fields[],
  });
  const properties = Object.entries(renamed(value, 'dest-publish-properties') ?? {});
  return {
    source: sideOf('src'),
    destination: sideOf('dest'),
    ackMode: (value['ack-mode'] ?? 'on-confirm') as AckMode,
    prefetch: Math.min(Number(renamed(value, 'src-prefetch-count') ?? 1000), PREFETCH_MAX),
    consumerArguments: { ...(value['src-consumer-args'] as Fields) },
    deleteAfter: (renamed(value, 'src-delete-after') ?? 'never') as 'never' | 'queue-length' | number,
    properties:
      properties.length === 0
        ? undefined
        : (Object.fromEntries(properties.map(([key, it]) => [camelCase(key), it])) as Partial<Properties>),
    addsForwardHeaders: renamed(value, 'dest-add-forward-headers') === true,
    addsTimestamp: renamed(value, 'dest-add-timestamp-header') === true,
    reconnectSeconds: value['reconnect-delay'] as number | undefined,
  };
}
