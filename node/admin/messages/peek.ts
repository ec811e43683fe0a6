/**
 * Reads one page of a queue's messages, or one complete body. A page is limited in count, size and time; its
 * cursor continues the search on any node.
 */

import { preconditionFailed, Refusal } from '../../broker/base/refusal.ts';
import type { Place } from '../../broker/queue/inspection/browser.ts';
import { CHUNK_BYTES, RUNNING } from './leader-reads.ts';
import { ALL_MESSAGES, type PeekedMessage, type PeekPage, type PeekRequest } from './message-operations.ts';
import { checkSelection } from './selection.ts';
import type { SourceQueue } from './source-queue.ts';

const PAGE_COUNT_MAX = 1000;
/** Limits of a page. The slice of the queue that reaches this size or this time is the last one in the page. */
export const PAGE_BYTES_MAX = 1024 * 1024;
export const PAGE_MS_MAX = 2000;

/** @param start `RUNNING` to include the unacknowledged messages */
export async function peek(
  source: SourceQueue,
  request: Omit<PeekRequest, 'queue' | 'from'>,
  start: Place,
): Promise<PeekPage> {
  const { selection, bodyBytesMax, cursor } = request;
  const count = checkedCount(request);
  const untilMs = performance.now() + PAGE_MS_MAX;
  const messages: PeekedMessage[] = [];
  let { from, skipCount } = cursor === null ? { from: start, skipCount: request.offset } : parseCursor(cursor);
  let bytes = 0;
  do {
    const countMax = count - messages.length;
    const question = { from, until: null, selection, skipCount, countMax, bodyBytesMax, isJoined: true };
    const answer = await source.ask({ type: 'scan', ...question });
    messages.push(...answer.messages);
    if (answer.next === null) return { messages, next: null };
    const hasRunning = from.lane === RUNNING.lane && messages.length > 0;
    from = answer.next;
    skipCount -= answer.skippedCount;
    if (hasRunning) break; // they need not wait for a search of the backlog
    for (const { propertiesBase64, sectionsBase64 = '', bodyBase64 } of answer.messages) {
      bytes += propertiesBase64.length + sectionsBase64.length + bodyBase64.length;
    }
  } while (messages.length < count && bytes < PAGE_BYTES_MAX && performance.now() < untilMs);
  return { messages, next: `${from.lane}.${from.position}.${skipCount}` };
}

/** Checks a request, and returns the number of messages in a full page. @throws Refusal */
export function checkedCount({ selection, count, bodyBytesMax }: Omit<PeekRequest, 'queue' | 'from'>): number {
  checkSelection(selection);
  if (count < 1) throw preconditionFailed('count: expected at least 1');
  if (bodyBytesMax > CHUNK_BYTES) throw preconditionFailed(`truncate: expected at most ${CHUNK_BYTES}`);
  return Math.min(count, PAGE_COUNT_MAX);
}

export async function bodyOf(source: SourceQueue, id: string, start: Place): Promise<AsyncIterable<Buffer>> {
  const selection = { ...ALL_MESSAGES, ids: [id] };
  const { messages } = await peek(
    source,
    { selection, offset: 0, cursor: null, count: 1, bodyBytesMax: CHUNK_BYTES },
    start,
  );
  const [message] = messages;
  if (message === undefined || (message.holder && message.bodyBytes > CHUNK_BYTES)) throw notReady(id);
  return completeBody(source, message);
}

async function* completeBody(source: SourceQueue, message: PeekedMessage): AsyncGenerator<Buffer> {
  let bytes = 0;
  for await (const chunk of source.chunksOf(message, { isJoined: true })) {
    bytes += chunk.length;
    yield chunk;
  }
  if (bytes < message.bodyBytes) throw notReady(message.id);
}

function notReady(id: string): Refusal {
  return new Refusal('not-found', `the queue has no ready message with id '${id}'`);
}

function parseCursor(cursor: string): { readonly from: Place; readonly skipCount: number } {
  const match = /^(\d{1,3})\.(\d{1,14})\.(\d{1,16})$/.exec(cursor);
  if (match === null) throw preconditionFailed('cursor: expected the value of `next` in the previous page');
  return { from: { lane: Number(match[1]), position: Number(match[2]) }, skipCount: Number(match[3]) };
}
