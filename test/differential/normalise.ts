/**
 * Converts the answers of a broker into lines of text that can be compared. Generated names, times and the
 * prefix of the run are replaced.
 *
 * Generated names become numbers, in order of their appearance. Times are compared only for their presence.
 * The order of keys in tables does not matter.
 *
 * Known differences are removed here, see docs/getting-started/differences.md.
 */
import type { Method } from '../support/raw-client/method-codec.ts';
import { Typed } from '../support/raw-client/table.ts';

export class Names {
  private readonly prefix: string;
  private readonly seen = new Map<string, string>();

  constructor(prefix: string) {
    this.prefix = prefix;
  }

  hide(text: string): string {
    return (
      text
        .replaceAll(this.prefix, '')
        // RabbitMQ omits original-expiration if the message was read from disk.
        .replace(/"original-expiration":"[^"]*",?/, '')
        // RabbitMQ splits long terms into lines.
        .replace(/\\n +/g, '')
        // RabbitMQ writes "invalid" if the name happens to exist as an atom in its virtual machine.
        .replace('invalid exchange type', 'unknown exchange type')
        .replace(/amq\.(gen|ctag)-[\w-]{22}/g, (name, kind: string) => this.numbered(name, `amq.${kind}`))
        .replace(/amq\.rabbitmq\.reply-to\.[\w+/=.-]+/g, (name) => this.numbered(name, 'amq.rabbitmq.reply-to'))
    );
  }

  private numbered(name: string, kind: string): string {
    const known =
      this.seen.get(name) ?? `${kind}-${[...this.seen.values()].filter((value) => value.startsWith(kind)).length + 1}`;
    this.seen.set(name, known);
    return known;
  }
}

/** `basic.deliver {...fields} {...properties} "body"` */
export function textOf(method: Method): string {
  const parts = [method.name, json(method.fields)];
  if (method.hasContent) parts.push(json(propertiesOf(method)), JSON.stringify(method.content.body.toString('latin1')));
  return parts.join(' ');
}

/**
 * Returns the text of a method without its delivery tag. Tags are not comparable, because deliveries from several
 * queues to one channel have no defined order.
 */
export function withoutTag(method: Method): string {
  return textOf(method).replace(/"deliveryTag":\d+,/, '');
}

/** Returns the properties without a delivery count of 0, which RabbitMQ sometimes omits. */
function propertiesOf(method: Method): Record<string, unknown> {
  const properties: Record<string, unknown> = method.properties.toObject();
  const headers = Object.entries(method.properties.typedHeaders);
  const kept = headers.filter(([key, field]) => key !== 'x-delivery-count' || String(field.value) !== '0');
  if (kept.length > 0) return { ...properties, headers: Object.fromEntries(kept) };
  const { headers: _headers, ...others } = properties;
  return others;
}

function json(value: unknown): string {
  return JSON.stringify(plain(value));
}

function plain(value: unknown): unknown {
  if (typeof value === 'bigint') return String(value);
  if (Buffer.isBuffer(value)) return `bytes ${value.toString('hex')}`;
  if (value instanceof Typed) return typedText(value);
  if (Array.isArray(value)) return value.map(plain);
  if (typeof value !== 'object' || value === null) return value;
  const entries = Object.entries(value).sort(([one], [other]) => (one < other ? -1 : 1));
  return Object.fromEntries(entries.map(([key, item]) => [key, key === 'time' ? timeText(item) : plain(item)]));
}

function typedText(field: Typed): unknown {
  const { tag, value } = field;
  return tag === 'F' || tag === 'A' ? { [tag]: plain(value) } : `${tag} ${String(plain(value))}`;
}

/** Hides the times in x-death. */
function timeText(value: unknown): unknown {
  return value instanceof Typed && value.tag === 'T' ? 'T now' : plain(value);
}
