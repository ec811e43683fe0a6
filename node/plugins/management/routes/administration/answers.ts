/** Responses and errors that several routes of this folder share. */

import { sortedJson } from '../../../../../proto/amqp091/plain-table.ts';
import type { JsonObject } from '../../../../../proto/base/text/json.ts';
import { AdminRefusal } from '../../../../base/admin-refusal.ts';
import { UI_HEADER } from '../../../../http/browser-policy.ts';
import { objectList, withoutPaging } from '../../../../http/list-query.ts';
import { objectField } from '../../../../http/message-requests.ts';
import { type Answer, type ApiRequest, CREATED, NO_CONTENT, notFound } from '../../../../http/route.ts';

/** Returns the object. @throws ApiError 404 if it is null or undefined */
export function existing<T>(object: T | null | undefined): T {
  if (object === null || object === undefined) throw notFound();
  return object;
}

export function putAnswer(isNew: boolean): Answer {
  return isNew ? CREATED : NO_CONTENT;
}

/** Answers a list that supports `sort` and `columns` but ignores `page`, as most of RabbitMQ's short lists do. */
export function unpagedList(list: readonly JsonObject[], query: URLSearchParams): Promise<Answer> {
  return objectList(list, withoutPaging(query));
}

/** Returns the query with `sort=name`, unless it asks for another order. */
export function sortedByName(query: URLSearchParams): URLSearchParams {
  return query.has('sort') ? query : new URLSearchParams([...query, ['sort', 'name']]);
}

/**
 * Returns whether a request for one object gets its secrets. An administrator could also export them, and a tool such as
 * Terraform replaces an object that it cannot read back. A browser never shows them: a link of the web UI has only the
 * cookie of its session, and RabbitMQ's web UI sends X-Vhost.
 */
export function seesSecrets({ user, headers }: ApiRequest): boolean {
  const isFromPage = (headers[UI_HEADER] ?? headers['x-vhost']) !== undefined || headers['authorization'] === undefined;
  return user.has('administrator') && !isFromPage;
}

export const EXPECTED_FIELD = {
  expected: { type: 'object', text: 'Fields as they were read. If one has changed, the request is refused with 412.' },
} as const;

/**
 * Refuses to overwrite a newer change. @throws AdminRefusal changed
 * @param current as a list shows it; null if it is gone
 * @param real the same with its secrets, if the sender may read them
 */
export function checkExpected(
  body: JsonObject,
  current: JsonObject | null | undefined,
  real?: JsonObject | null,
): void {
  if (body['expected'] === undefined) return;
  const expected = Object.entries(objectField(body, 'expected'));
  if (!current) throw new AdminRefusal('changed', 'Nothing was saved, because the object was deleted meanwhile.');
  const forms = real ? [current, real] : [current];
  const changed = expected
    .find(([name, value]) => forms.every((form) => sortedJson(value) !== sortedJson(form[name])))?.[0]
    .slice(0, 50);
  if (changed === undefined) return;
  throw new AdminRefusal(
    'changed',
    `Nothing was saved, because "${changed}" was changed meanwhile. Open the object again.`,
  );
}
