/**
 * The properties of a message as the firehose and traces report them. Converting large headers is costly, and one message
 * can be delivered to many consumers in a turn, so the result for the last properties is kept.
 */
import type { FieldTable, FieldValue } from '../../../proto/amqp091/field-table.ts';
import { decodeProperties } from '../../../proto/amqp091/properties.ts';
import type { Message } from '../../../proto/entry/message.ts';

export class TracedProperties<Form> {
  private readonly convert: (table: FieldTable) => Form;
  private last: { readonly bytes: Buffer; readonly form: Form } | null = null;

  constructor(convert: (table: FieldTable) => Form) {
    this.convert = convert;
  }

  of(message: Message): Form {
    const bytes = message.properties();
    if (this.last?.bytes.equals(bytes) !== true) {
      this.last = { bytes: Buffer.from(bytes), form: this.convert(propertiesTable(message)) };
    }
    return this.last.form;
  }
}

/** Returns the properties of a message as a table with RabbitMQ's names. */
function propertiesTable(message: Message): FieldTable {
  const { headers, ...others } = decodeProperties(message.bytes, message.propertiesStart, message.propertiesEnd);
  const table: (readonly [string, FieldValue])[] = headers === null ? [] : [['headers', { t: 'F', v: headers }]];
  for (const [key, value] of Object.entries(others)) {
    if (value === null) continue;
    const name = key.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
    table.push([name, typeof value === 'number' || key === 'timestamp' ? integer(value) : longString(value)]);
  }
  return table;
}

/**
 * Returns a number as a field value. RabbitMQ sends all numbers as signed 32-bit integers, even timestamps. Warren uses
 * 64 bits if a number does not fit. Type B is avoided because the Java client 5.0 closes the connection when it gets
 * one.
 */
export function integer(value: number | string): FieldValue {
  return typeof value === 'number' && value === (value | 0) ? { t: 'I', v: value } : { t: 'l', v: value };
}

export function longString(text: string): FieldValue {
  return { t: 'S', v: text };
}
