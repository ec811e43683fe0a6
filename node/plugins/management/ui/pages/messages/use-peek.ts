/**
 * Reads one page of the message browser. The server ends a response after a time or a size, so a page can take several
 * requests. It is not polled: a message must stay on the screen while the user reads it.
 */
import { useEffect, useState } from 'preact/hooks';
import { bodyOf, request, revision, withQuery } from '../../api/client.ts';
import { SHOWN_BYTES_MAX } from './message-view.tsx';
import type { PeekedMessage, PeekPage } from './types.ts';

export interface Peek extends PeekPage {
  readonly call: string;
  readonly isSearching: boolean;
  readonly error: unknown;
}

const PAGE_MESSAGES = 25;
const NOTHING = { items: [], next: null, isSearching: true, error: null };

/** @param call the path of the peek, with filter and cursor */
export function usePeek(call: string): Peek {
  const [peek, setPeek] = useState<Peek>({ ...NOTHING, call });
  useEffect(() => {
    const stop = new AbortController();
    fillPage(call, stop.signal, setPeek).catch((error) => {
      if (!stop.signal.aborted) setPeek({ ...NOTHING, call, isSearching: false, error });
    });
    return () => stop.abort();
  }, [call, revision.value]);
  return peek.call === call ? peek : { ...NOTHING, call };
}

async function fillPage(call: string, signal: AbortSignal, show: (peek: Peek) => void): Promise<void> {
  let items: readonly PeekedMessage[] = [];
  let rest = call;
  for (;;) {
    const limits = { count: PAGE_MESSAGES - items.length, truncate: SHOWN_BYTES_MAX };
    const page = await bodyOf<PeekPage>(await request('GET', withQuery(rest, limits), { signal }));
    items = [...items, ...page.items];
    const isSearching = page.next !== null && items.length < PAGE_MESSAGES;
    show({ call, items, next: page.next, isSearching, error: null });
    if (!isSearching) return;
    rest = withQuery(call, { cursor: page.next });
  }
}
