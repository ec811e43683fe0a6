/** Lists and deletes retained messages for operators. Both work on any node, one page at a time. */
import { filterProblem } from '../../../../proto/mqtt/topics.ts';
import { ANSWER_MS } from '../../../admin/messages/waiting.ts';
import { AdminRefusal } from '../../../base/admin-refusal.ts';
import { within } from '../../../base/within.ts';
import { Refusal } from '../../../broker/base/refusal.ts';
import type { RecordSummary } from './record.ts';
import type { RetainedStore } from './retained-store.ts';

export interface RetainedTotals {
  /** Messages in the queues that this node leads, and their size. */
  readonly count: number;
  readonly bytes: number;
  /** Messages that this node has refused to retain since its start. */
  readonly refusedCount: number;
}

/**
 * Lists the messages in the order of their topics. Reads the first page before it resolves, so that most errors are
 * known before a response begins.
 * @param filter null for all
 */
export async function listRetained(
  store: RetainedStore,
  vhost: string,
  filter: string | null,
): Promise<AsyncIterable<RecordSummary>> {
  const pages = summaryPages(store, vhost, filter);
  const first = await pages.next();
  return (async function* () {
    if (first.done !== true) yield* first.value;
    for await (const page of pages) yield* page;
  })();
}

/** Deletes the matching messages and returns their number. Subscribers are not notified. */
export async function clearRetained(store: RetainedStore, vhost: string, filter: string): Promise<number> {
  let count = 0;
  for await (const page of summaryPages(store, vhost, filter)) {
    const results = await within(ANSWER_MS, Promise.all(page.map(({ topic }) => store.delete(vhost, topic))));
    if (results === null || results.includes(false)) {
      throw new AdminRefusal(
        'unavailable',
        `the retained messages of vhost '${vhost}' became unavailable after ${count} were deleted`,
      );
    }
    count += page.length;
  }
  return count;
}

async function* summaryPages(
  store: RetainedStore,
  vhost: string,
  filter: string | null,
): AsyncGenerator<RecordSummary[]> {
  if (!store.hasVhost(vhost)) throw new AdminRefusal('no-vhost', `Virtual host '${vhost}' does not exist`);
  const problem = filter === null ? null : filterProblem(filter);
  if (problem !== null) throw new AdminRefusal('invalid', `invalid topic filter: ${problem}`);
  try {
    for await (const { records } of store.pages(vhost, filter)) yield records.map((record) => store.describe(record));
  } catch (error) {
    throw error instanceof Refusal ? new AdminRefusal('unavailable', error.message) : error;
  }
}
