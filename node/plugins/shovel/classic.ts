/** Translates the static shovels of a classic file to the keys of dynamic ones. Source: RabbitMQ's "Static Shovels". */
import type { ClassicSettings, Json } from '../../plugin-api/index.ts';
import { camelCase, type Value } from './definition.ts';

/** Returns null for a key without effect. @throws Error if the value has the wrong form */
export function classic(key: string, value: Json, ignore: (part: string) => void): ClassicSettings | null {
  if (key === 'topology') return { predeclared: optionsOf(value)['predeclared'] };
  if (key !== 'shovels') return null;
  const shovels = Object.entries(optionsOf(value)).map(([name, options]) => {
    const { sources, destinations, source = sources, destination = destinations, ...common } = optionsOf(options);
    // The older form has the keys of both sides at the top.
    const { ack_mode, reconnect_delay, ...own } = { ...common, ...ownKeys(source) };
    const { queue, prefetch_count, consumer_args, delete_after, ...rest } = own;
    const { publish_fields, publish_properties, ...flags } = { ...rest, ...ownKeys(destination) };
    const { add_forward_headers, add_timestamp_header, ...unknown } = flags;
    for (const each in unknown) ignore(`${name}.${each}`);
    const shovel: Value = {
      ...sideOf('src', source),
      ...sideOf('dest', destination),
      'src-queue': queue,
      'src-predeclared': true,
      'src-prefetch-count': prefetch_count,
      'src-consumer-args': tableOf(consumer_args),
      'src-delete-after': withHyphens(delete_after),
      'dest-exchange': optionsOf(publish_fields)['exchange'],
      'dest-exchange-key': optionsOf(publish_fields)['routing_key'],
      'dest-publish-properties': optionsOf(publish_properties) as Json,
      'dest-add-forward-headers': add_forward_headers,
      'dest-add-timestamp-header': add_timestamp_header,
      'ack-mode': withHyphens(ack_mode),
      'reconnect-delay': reconnect_delay,
    };
    return [name, shovel];
  });
  return { shovels: JSON.stringify(Object.fromEntries(shovels)) };
}

function sideOf(side: string, options: Json | undefined): Value {
  const { protocol, broker, brokers = broker, uri = brokers, uris = uri, declarations = [] } = optionsOf(options);
  const methods = listOf(declarations).map((item) => {
    const [method = null, given] = Array.isArray(item) ? item : [item];
    const { arguments: table, ...fields } = optionsOf(given);
    const named = Object.entries(fields).map(([key, field]) => [camelCase(key), field]);
    return { ...Object.fromEntries(named), method, arguments: tableOf(table) };
  });
  return { [`${side}-protocol`]: protocol, [`${side}-uri`]: uris, [`${side}-declarations`]: methods };
}

/** Returns the options of a side that `sideOf` does not read. */
function ownKeys(options: Json | undefined): Value {
  const isOwn = ([key]: [string, unknown]): boolean => !/^(protocol|brokers?|uris?|declarations)$/.test(key);
  return Object.fromEntries(Object.entries(optionsOf(options)).filter(isOwn));
}

/** A bare name stands for `{name, true}`. */
function optionsOf(value: Json = []): Value {
  return Object.fromEntries(
    listOf(value).map((item) => {
      if (typeof item === 'string') return [item, true];
      if (Array.isArray(item) && item.length === 2) return item;
      throw new Error('expected {key, value}');
    }),
  );
}

function tableOf(value: Json = []): Json {
  return Object.fromEntries(
    listOf(value).map((item) => {
      if (Array.isArray(item) && item.length === 3) return [item[0], item[1] === 'table' ? tableOf(item[2]) : item[2]];
      throw new Error('arguments: expected {name, type, value}');
    }),
  );
}

function withHyphens(value: Json | undefined): Json | undefined {
  return typeof value === 'string' ? value.replaceAll('_', '-') : value;
}

function listOf(value: Json): readonly Json[] {
  if (Array.isArray(value)) return value;
  throw new Error('expected a list');
}
