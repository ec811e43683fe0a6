/**
 * Common parts of the routes for queues, exchanges and bindings: the fields of a declaration, the virtual hosts of a
 * list, and changes with the user's permissions.
 *
 * The frame format of AMQP limits names and arguments. JSON does not, so the same limits are checked here.
 */

import type { FieldTable } from '../../../../proto/amqp091/field-table.ts';
import { TABLE_VALUES_MAX } from '../../../../proto/amqp091/field-table-codec.ts';
import { fieldTable } from '../../../../proto/amqp091/plain-table.ts';
import { isObject, type JsonObject, type JsonValue } from '../../../../proto/base/text/json.ts';
import { whenDecided } from '../../../access/access.ts';
import type { LossGuard } from '../../../admin/actor.ts';
import type { ObjectChanges } from '../../../admin/objects/object-changes.ts';
import type { BrokerOperations } from '../../../admin/operations.ts';
import type { StoredRecords } from '../../../admin/records.ts';
import { DEFAULT_EXCHANGE_ALIAS, withoutLineEnds } from '../../../broker/base/names.ts';
import { Refusal } from '../../../broker/base/refusal.ts';
import { flagOf } from '../../../http/list-query.ts';
import { type Answer, ApiError, type ApiRequest, badRequest, notAuthorised } from '../../../http/route.ts';
import type { Handler } from '../route.ts';

const NAME_BYTES_MAX = 255;
/** The default `frame_max`. */
const ARGUMENTS_BYTES_MAX = 128 * 1024;

/** Returns the virtual host of the request, or else all whose objects the user may list, sorted. */
export async function listedVhosts({ params, user }: ApiRequest, { objects }: BrokerOperations): Promise<string[]> {
  if (params['vhost'] !== undefined) return [params['vhost']];
  const names: string[] = [];
  for (const { name } of [...objects.declared.rows('vhosts')]) {
    if (await whenDecided(() => user.mayList(name))) names.push(name);
  }
  return names.sort();
}

/** Returns a handler that makes a change in the virtual host of the path, as the user. */
export function changing(
  change: (changes: ObjectChanges, request: ApiRequest, operations: BrokerOperations) => Promise<Answer | void>,
): Handler {
  return async (request, operations) => {
    const {
      user,
      query,
      params: { vhost = '' },
    } = request;
    checkVhostExists(operations.records, vhost);
    try {
      const changes = operations.changes({ user, vhost, mayChangeCopy: flagOf(query, 'copy') });
      return await change(changes, request, operations);
    } catch (error) {
      throw error instanceof Refusal && error.kind === 'access-refused' ? notAuthorised('Access refused.') : error;
    }
  };
}

/** @throws ApiError 404 with the body that RabbitMQ sends for a write to an unknown virtual host */
export function checkVhostExists(records: StoredRecords, vhost: string): void {
  if (records.get('vhosts', vhost) === null) throw new ApiError(404, 'not_found', 'vhost_not_found');
}

/** Returns the exchange that a path names. In a path, the default exchange is called `amq.default`. */
export function exchangeName(parameter = ''): string {
  return parameter === DEFAULT_EXCHANGE_ALIAS ? '' : parameter;
}

/** Returns the name that a declaration creates. @throws ApiError 400 */
export function declaredName(kind: 'queue' | 'exchange', parameter = ''): string {
  const name = withoutLineEnds(shortText(kind, parameter));
  if (name === '') throw badRequest(`${kind}: expected a name that is not empty`);
  return name;
}

/**
 * Reads a string. Accepts a number too, as RabbitMQ does. Without a fallback, the field is required.
 * @throws ApiError 400
 */
export function textField(body: JsonObject, name: string, fallback?: string): string {
  const value = body[name] ?? fallback;
  if (value === undefined) throw badRequest(`[{key_missing,${name}}]`);
  if (typeof value !== 'string' && typeof value !== 'number') throw badRequest(`${name}: expected a string`);
  return shortText(name, String(value));
}

/**
 * Reads the arguments. Accepts an empty list too: PHP and Erlang write an empty map that way.
 * @throws ApiError 400
 */
export function argumentsField(body: JsonObject): FieldTable {
  const value = body['arguments'] ?? {};
  if (Array.isArray(value) && value.length === 0) return [];
  if (!isObject(value)) throw badRequest('arguments: expected an object');
  if (Buffer.byteLength(JSON.stringify(value)) > ARGUMENTS_BYTES_MAX) {
    throw badRequest(`arguments: expected at most ${ARGUMENTS_BYTES_MAX} bytes`);
  }
  if (countValues(value) > TABLE_VALUES_MAX) throw badRequest(`arguments: expected at most ${TABLE_VALUES_MAX} values`);
  return fieldTable(value);
}

/** Checks the names in the value, and returns how many values it contains. */
function countValues(value: JsonValue): number {
  if (typeof value !== 'object' || value === null) return 0;
  let count = 0;
  for (const [name, member] of Object.entries(value)) {
    shortText('the name of an argument', name);
    count += 1 + countValues(member);
  }
  return count;
}

function shortText(what: string, text: string): string {
  const bytes = Buffer.byteLength(text);
  if (bytes > NAME_BYTES_MAX) throw badRequest(`${what}: expected at most ${NAME_BYTES_MAX} bytes, got ${bytes}`);
  return text;
}

export const LOSS_PARAMETER = {
  'max-messages': 'Answers 412 and changes nothing if more messages would be lost.',
  until: 'The field until of a preview. A purge leaves later messages. A deletion answers 412 if there are any.',
};

/** Reads `LOSS_PARAMETER`. @throws ApiError 400 */
export function guardOf({ query }: ApiRequest): LossGuard {
  const text = query.get('max-messages');
  if (text !== null && !/^\d{1,15}$/.test(text))
    throw badRequest('max-messages: expected a number that is not negative');
  return { countMax: text === null ? null : Number(text), until: query.get('until') };
}
