/**
 * Selects and formats the records of a trace file. Pure.
 *
 * Source: files of RabbitMQ 3.13.7 with the plugin rabbitmq_tracing.
 */
import { formatField } from '../../../proto/amqp091/erlang-field.ts';
import { plainTable } from '../../../proto/amqp091/plain-table.ts';
import type { Message } from '../../../proto/entry/message.ts';
import { TracedProperties } from '../../broker/base/traced-properties.ts';
import type { TracedMessage } from '../../broker/topology/vhost.ts';
import type { Trace } from './trace.ts';

const NEW_LINE = Buffer.from('\n');

/** Matches as a topic exchange does, in a time proportional to the product of the two word counts. */
export function matchesTopic(pattern: string, key: string): boolean {
  const words = key.split('.');
  // reached[n]: the parts of the pattern so far can match exactly the first n words.
  const reached = new Array<boolean>(words.length + 1).fill(false);
  reached[0] = true;
  for (const part of pattern.split('.')) {
    const first = reached.indexOf(true);
    if (first === -1) return false;
    if (part === '#') reached.fill(true, first);
    else {
      for (let n = words.length; n > first; n--)
        reached[n] = reached[n - 1]! && (part === '*' || part === words[n - 1]);
      reached[first] = false;
    }
  }
  return reached[words.length]!;
}

/** Makes the records of all traces of a node. */
export class RecordFormatter {
  /** The part before the payload, which all traces of one format share. */
  private readonly heads = { text: new WeakMap<TracedMessage, Buffer>(), json: new WeakMap<TracedMessage, Buffer>() };
  private readonly properties = {
    text: new TracedProperties((table) => formatField({ t: 'F', v: table })),
    json: new TracedProperties((table) => JSON.stringify(plainTable(table))),
  };
  private readonly node: string;

  constructor(node: string) {
    this.node = node;
  }

  /** Returns a record. It shares no memory with the message. */
  format({ format, payloadBytesMax }: Trace, traced: TracedMessage, wallMs: number): Buffer {
    const head =
      this.heads[format].get(traced) ??
      Buffer.from(headOf(format, traced, this.properties[format].of(traced.message), this.node, wallMs));
    this.heads[format].set(traced, head);
    const payload = payloadOf(traced.message, payloadBytesMax);
    if (format === 'text') return Buffer.concat([head, payload, NEW_LINE]);
    return Buffer.concat([head, Buffer.from(`${payload.toString('base64')}"}\n`)]);
  }
}

function headOf(
  format: Trace['format'],
  traced: TracedMessage,
  properties: string,
  node: string,
  wallMs: number,
): string {
  const { type, identity, channelNumber, message, queues } = traced;
  const timestamp = new Date(wallMs).toISOString().replace('Z', '+00:00');
  const routingKeys = [message.address.routingKey, ...message.extraRoutingKeys];
  if (format === 'json') {
    const record = {
      timestamp,
      type,
      node,
      connection: identity.connectionName,
      vhost: identity.vhost,
      user: identity.user,
      channel: channelNumber,
      exchange: message.address.exchange,
      queue: type === 'received' ? queues[0] : 'none',
      routed_queues: type === 'published' ? queues : 'none',
      routing_keys: routingKeys,
    };
    return `${JSON.stringify(record).slice(0, -1)},"properties":${properties},"payload":"`;
  }
  const lines = [
    `\n${'='.repeat(80)}`,
    `${timestamp}: Message ${type}\n`,
    `Node:         ${node}`,
    `Connection:   ${identity.connectionName}`,
    `Virtual host: ${identity.vhost}`,
    `User:         ${identity.user}`,
    `Channel:      ${channelNumber}`,
    `Exchange:     ${message.address.exchange}`,
    `Routing keys: ${erlangList(routingKeys)}`,
    type === 'published' ? `Routed queues: ${erlangList(queues)}` : `Queue:        ${queues[0]}`,
    `Properties:   ${properties}`,
    'Payload: \n',
  ];
  return lines.join('\n');
}

/** Copies the beginning of the body only, because a body can have hundreds of megabytes. */
function payloadOf({ bytes, bodyStart, bodyEnd, bodyTail, bodyBytes }: Message, bytesMax: number): Buffer {
  return Buffer.concat([bytes.subarray(bodyStart, bodyEnd), ...bodyTail], Math.min(bodyBytes, bytesMax));
}

function erlangList(texts: readonly string[]): string {
  return `[${texts.map((text) => formatField({ t: 'S', v: text })).join(',')}]`;
}
