/** Polls the API for a component, and records which data on the page is outdated or incomplete. */
import { computed, signal } from '@preact/signals';
import { useEffect, useState } from 'preact/hooks';
import { refreshSeconds } from '../state/preferences.ts';
import { ApiError, bodyOf, noResponse, request, revision } from './client.ts';

export interface Resource<T> {
  /** Null until the first response, and after a refusal such as 404. It is kept while the node does not respond. */
  readonly data: T | null;
  readonly error: ApiError | null;
  /** The path that `data` or `error` belongs to. */
  readonly path: string | null;
}

interface Reading<T> extends Resource<T> {
  readonly readAtMs: number;
  readonly silentNodes: readonly string[];
}

/** Longer than the 5 s for which a node waits for another member. */
const TIMEOUT_MS = 15_000;
const NOTHING: Reading<never> = { data: null, error: null, path: null, readAtMs: 0, silentNodes: [] };

/** The readings on the page that are outdated or incomplete. */
const impaired = signal<readonly Reading<unknown>[]>([]);

/** The oldest data on the page that could not be refreshed. */
export const outdated = computed(
  () => impaired.value.filter(({ error }) => error !== null).sort((a, b) => a.readAtMs - b.readAtMs)[0] ?? null,
);

/** The members whose data is missing from the page. */
export const silentNodes = computed(() => [...new Set(impaired.value.flatMap((each) => each.silentNodes))].sort());

/**
 * Reads `path` now, after each change, and at the refresh interval while the tab is visible. If only the query of the
 * path changes, the previous data remains until the response arrives.
 *
 * @param path null reads nothing
 */
export function useApi<T>(path: string | null, { isPolled = true } = {}): Resource<T> {
  const [reading, setReading] = useState<Reading<T>>(NOTHING);
  const intervalMs = isPolled ? refreshSeconds.value * 1000 : 0;
  const ofThisPath = (last: Reading<T>) => (last.path?.split('?')[0] === path?.split('?')[0] ? last : NOTHING);

  useEffect(() => {
    if (path === null) return undefined;
    return poll(intervalMs, async (stopped) => {
      const next = await read<T>(path, stopped);
      if (stopped.aborted) return;
      const { error } = next;
      const isTemporary = error !== null && (error.status === 0 || error.status >= 500);
      setReading((last) => (isTemporary ? { ...ofThisPath(last), path, error } : next));
    });
  }, [path, intervalMs, revision.value]);

  const current = ofThisPath(reading);
  useEffect(() => {
    if (current.data === null || (current.error === null && current.silentNodes.length === 0)) return undefined;
    impaired.value = [...impaired.value, current];
    return () => {
      impaired.value = impaired.value.filter((other) => other !== current);
    };
  }, [current]);
  return current;
}

/** Calls `step` with pauses of `intervalMs`, or once if it is 0. Returns a function that stops the calls. */
function poll(intervalMs: number, step: (stopped: AbortSignal) => Promise<void>): () => void {
  const stop = new AbortController();
  let timer = 0;
  const run = async (): Promise<void> => {
    await step(stop.signal);
    if (intervalMs > 0 && !stop.signal.aborted) timer = window.setTimeout(runWhenVisible, intervalMs);
  };
  const runWhenVisible = (): void => {
    if (document.hidden) document.addEventListener('visibilitychange', run, { once: true, signal: stop.signal });
    else void run();
  };
  void run();
  return () => {
    stop.abort();
    clearTimeout(timer);
  };
}

async function read<T>(path: string, stopped: AbortSignal): Promise<Reading<T>> {
  try {
    const response = await request('GET', path, {
      signal: AbortSignal.any([stopped, AbortSignal.timeout(TIMEOUT_MS)]),
    });
    const silentNodes = response.headers.get('x-silent-nodes')?.split(', ').map(decodeURI) ?? [];
    return { data: await bodyOf<T>(response), error: null, path, readAtMs: Date.now(), silentNodes };
  } catch (error) {
    // Other errors mean that the body was cut off.
    return { ...NOTHING, path, error: error instanceof ApiError ? error : noResponse() };
  }
}
