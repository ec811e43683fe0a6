/**
 * Reads the user name and password from the response of the SASL mechanisms PLAIN and AMQPLAIN. Pure functions.
 *
 * Source: RFC 4616 (PLAIN), AMQP 0-8's AMQPLAIN; behaviours 11, 12.
 */

import { findField } from '../../../proto/amqp091/field-table.ts';
import { decodeTable, MalformedTable } from '../../../proto/amqp091/field-table-codec.ts';

interface PasswordLogin {
  readonly user: string;
  readonly password: string;
}

/** `[authorization id] NUL user NUL password`. */
export function plainCredentials(response: Buffer): PasswordLogin | 'malformed' {
  const first = response.indexOf(0);
  const second = first < 0 ? -1 : response.indexOf(0, first + 1);
  if (second < 0 || response.indexOf(0, second + 1) >= 0) return 'malformed';
  return { user: response.toString('utf8', first + 1, second), password: response.toString('utf8', second + 1) };
}

/** A field table without its length, with LOGIN and PASSWORD. */
export function amqPlainCredentials(response: Buffer): PasswordLogin | 'malformed' | 'empty' {
  if (response.length === 0) return 'empty';
  const table = Buffer.allocUnsafe(response.length + 4);
  table.writeUInt32BE(response.length, 0);
  response.copy(table, 4);
  try {
    const fields = decodeTable(table, 0, table.length);
    const login = findField(fields, 'LOGIN');
    const password = findField(fields, 'PASSWORD');
    if (login === null || login.t !== 'S' || password === null || password.t !== 'S') return 'malformed';
    return { user: login.v, password: password.v };
  } catch (error) {
    // A malformed table is the client's error. Any other error is a bug.
    if (error instanceof MalformedTable) return 'malformed';
    throw error;
  }
}
