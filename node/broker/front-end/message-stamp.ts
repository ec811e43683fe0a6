/**
 * Adds the time and the node's name to the headers of published messages (RabbitMQ's message interceptors). Off by
 * default; a message then costs one comparison.
 *
 * Source: message_interceptors.incoming of RabbitMQ 3.13.7.
 */
import { type FieldTable, type FieldValue, findField } from '../../../proto/amqp091/field-table.ts';
import { TABLE_VALUES_MAX } from '../../../proto/amqp091/field-table-codec.ts';
import { decodeProperties, rewriteProperties } from '../../../proto/amqp091/properties.ts';
import { TIME_HEADER } from '../../../proto/entry/message.ts';
import { isReadable } from '../base/readable-properties.ts';

const NODE_HEADER = 'x-routed-by';

/** How a header is added: `overwrite` replaces the client's value, `keep` does not, and null adds no header. */
export type StampMode = 'overwrite' | 'keep' | null;

export class MessageStamp {
  private readonly time: StampMode;
  private readonly node: StampMode;
  private readonly nodeName: string;
  private readonly nowMs: () => number;

  /** @param nowMs wall clock milliseconds */
  constructor(time: StampMode, node: StampMode, nodeName: string, nowMs: () => number) {
    this.time = time;
    this.node = node;
    this.nodeName = nodeName;
    this.nowMs = nowMs;
  }

  /** Returns the raw properties with the headers. @throws AmqpError 501 if they are malformed */
  propertiesOf(bytes: Buffer, start: number, end: number): Buffer {
    const { headers: own, timestamp } = decodeProperties(bytes, start, end);
    let headers = own ?? [];
    const changes: { timestamp?: number } = {};
    if (this.time !== null) {
      const nowMs = this.nowMs();
      headers = withHeader(headers, TIME_HEADER, { t: 'l', v: nowMs }, this.time);
      if (timestamp === null || this.time === 'overwrite') changes.timestamp = Math.floor(nowMs / 1000);
    }
    if (this.node !== null) headers = withHeader(headers, NODE_HEADER, { t: 'S', v: this.nodeName }, this.node);
    const stamped = rewriteProperties(bytes, start, end, { ...changes, headers });
    // Each value takes at least one byte, so short properties cannot exceed the limit on the number of values.
    if (stamped.length < TABLE_VALUES_MAX || isReadable(stamped)) return stamped;
    // The table is full: existing headers are still overwritten, but none is added.
    const ownNames = new Set(own?.map(([name]) => name));
    return rewriteProperties(bytes, start, end, {
      ...changes,
      headers: headers.filter(([name]) => ownNames.has(name)),
    });
  }
}

function withHeader(headers: FieldTable, name: string, value: FieldValue, mode: 'overwrite' | 'keep'): FieldTable {
  if (findField(headers, name) === null) return [...headers, [name, value]];
  return mode === 'keep' ? headers : [...headers.filter(([other]) => other !== name), [name, value]];
}
