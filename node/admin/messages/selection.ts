/** The ids of ready messages, and the check whether a message belongs to a `Selection`. */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { constants, createGunzip } from 'node:zlib';
import { withPlainBody } from '../../../proto/amqp10/plain-body.ts';
import { type FieldValue, findField } from '../../../proto/amqp091/field-table.ts';
import { plainValue } from '../../../proto/amqp091/plain-table.ts';
import { decodeProperties, headersOf } from '../../../proto/amqp091/properties.ts';
import type { Message } from '../../../proto/entry/message.ts';
import type { Origin, QueuedMessage } from '../../../proto/entry/queued-message.ts';
import { DEFAULT_EXCHANGE_ALIAS } from '../../broker/base/names.ts';
import { preconditionFailed } from '../../broker/base/refusal.ts';
import type { GroupKey } from '../../broker/queue/groups/group-key.ts';
import type { Place } from '../../broker/queue/inspection/browser.ts';
import { bodyRange, exactJson, inHex } from './content.ts';
import type { Selection } from './message-operations.ts';

const IDS_MAX = 1000;
const HEADERS_MAX = 16;
const TEXT_CHARS_MAX = 255;
/** Bytes of a body that are searched in one turn of the event loop. */
export const SEARCH_BYTES = 256 * 1024;
/** The part of a gzip body that is searched. A small body can grow 1,000-fold. */
export const UNPACKED_BYTES_MAX = 1024 * 1024;
const GZIP_MAGIC = Buffer.from([0x1f, 0x8b]);

/**
 * Returns the id of a message. It includes the time of arrival, which prevents it from matching a message of a later
 * queue with the same name. A message that has got a new position has a new id, which ends with its first place.
 */
export function idOf(item: QueuedMessage): string {
  const { lane, position, origin } = item;
  const { epoch, arrivedAtMs } = origin ?? item;
  const id = `${lane}-${position}-${epoch}-${Math.floor(arrivedAtMs).toString(36)}`;
  return origin === null ? id : `${id}-${origin.lane}-${origin.position}`;
}

/** @throws Refusal */
export function placeOf(id: string): Place & { readonly origin: Origin } {
  const match = /^(\d{1,3})-(\d{1,14})-(\d{1,10})-([\da-z]{1,10})(?:-(\d{1,3})-(\d{1,14}))?$/.exec(id);
  if (match === null) throw preconditionFailed(`message id '${id.slice(0, 50)}': expected an id from a peek`);
  const [, lane, position, epoch, time, firstLane = lane, firstPosition = position] = match;
  const arrivedAtMs = Number.parseInt(time!, 36);
  const origin = { lane: Number(firstLane), epoch: Number(epoch), position: Number(firstPosition), arrivedAtMs };
  return { lane: Number(lane), position: Number(position), origin };
}

/** Returns a text that is the same for all ids of one message. */
export function identityOf(id: string): string {
  return Object.values(placeOf(id).origin).join();
}

/** @throws Refusal */
export function checkSelection({ ids, exchange, routingKey, headers, bodyText }: Selection): void {
  if (ids !== null && ids.length > IDS_MAX) throw preconditionFailed(`ids: expected at most ${IDS_MAX}`);
  for (const id of ids ?? []) placeOf(id);
  if (headers.length > HEADERS_MAX) throw preconditionFailed(`filter: expected at most ${HEADERS_MAX} headers`);
  if (bodyText === '') throw preconditionFailed('filter: expected a body text that is not empty');
  if ([exchange, routingKey, bodyText, ...headers.flat()].some((text) => (text?.length ?? 0) > TEXT_CHARS_MAX)) {
    throw preconditionFailed(`filter: expected texts of at most ${TEXT_CHARS_MAX} characters`);
  }
}

export function hasFilter({ exchange, routingKey, headers, bodyText }: Selection): boolean {
  return exchange !== null || routingKey !== null || headers.length > 0 || bodyText !== null;
}

export function isEverything(selection: Selection): boolean {
  return selection.ids === null && !hasFilter(selection);
}

/** Checks all conditions except the ids. Each one also accepts a value in the form in which the web UI shows it. */
export async function matchesFilter(
  message: Message,
  selection: Selection,
  groupKey: GroupKey | null = null,
): Promise<boolean> {
  const { exchange, routingKey, headers, bodyText } = selection;
  if (exchange !== null && message.address.exchange !== (exchange === DEFAULT_EXCHANGE_ALIAS ? '' : exchange))
    return false;
  if (routingKey !== null && !hasRoutingKey(message, routingKey)) return false;
  if (headers.length > 0 && !hasHeaders(message, headers, groupKey)) return false;
  if (bodyText === null) return true;
  const plain = withPlainBody(message);
  // Indented JSON has a space after each name.
  const texts = Array.from(new Set([bodyText, bodyText.replaceAll('": ', '":')]), (text) => Buffer.from(text));
  for (const text of texts) if (await contains(plain, text)) return true;
  const content = await unpacked(plain);
  return texts.some((text) => content.includes(text));
}

/** A dead letter also has the keys with which it was published before. */
function hasRoutingKey(message: Message, key: string): boolean {
  if (message.address.routingKey === key) return true;
  const deaths = findField(headersOf(message.bytes, message.propertiesStart, message.propertiesEnd) ?? [], 'x-death');
  return itemsOf(deaths)
    .flatMap((death) => itemsOf(death.t === 'F' ? findField(death.v, 'routing-keys') : null))
    .some((former) => former.t === 'S' && former.v === key);
}

function itemsOf(list: FieldValue | null): readonly FieldValue[] {
  return list?.t === 'A' ? list.v : [];
}

/** Returns the beginning of the unpacked body. It is empty unless the body is gzip. */
async function unpacked(message: Message): Promise<Buffer> {
  const pieces: Buffer[] = [];
  if (!bodyRange(message, 0, GZIP_MAGIC.length).equals(GZIP_MAGIC)) return Buffer.alloc(0);
  const gunzip = createGunzip({ finishFlush: constants.Z_SYNC_FLUSH });
  try {
    let bytes = 0;
    for await (const piece of gunzip.end(bodyRange(message, 0, UNPACKED_BYTES_MAX))) {
      pieces.push(piece);
      bytes += piece.length;
      if (bytes >= UNPACKED_BYTES_MAX) break;
    }
  } catch {
    // expected: the body is damaged, or only begins like gzip
  }
  return Buffer.concat(pieces);
}

function hasHeaders(message: Message, wanted: Selection['headers'], groupKey: GroupKey | null): boolean {
  const properties = decodeProperties(message.bytes, message.propertiesStart, message.propertiesEnd);
  const table = properties.headers ?? [];
  return wanted.every(([name, text]) => {
    if (name === ':group') return groupKey?.shownKey(message) === text;
    if (name === ':message_id') return Boolean(text) && properties.messageId?.toString() === text;
    if (name === ':correlation_id') return Boolean(text) && properties.correlationId?.toString() === text;
    const field = findField(table, name);
    if (field === null) return false;
    if (text === null) return true;
    const shown = inHex(field);
    const values = [plainValue(field), plainValue(shown)];
    return values.some((value) => text === value || text === JSON.stringify(value)) || text === exactJson(shown);
  });
}

async function contains(message: Message, text: Buffer): Promise<boolean> {
  for (let start = 0; start < message.bodyBytes; start += SEARCH_BYTES) {
    if (start > 0) await nextTurn();
    if (bodyRange(message, start, start + SEARCH_BYTES + text.length - 1).includes(text)) return true;
  }
  return false;
}
