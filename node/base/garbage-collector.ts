/** Runs V8's garbage collector on demand. The calls are synchronous, but buffers are freed slightly later. */
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

export interface GarbageCollector {
  /** Collects the young generation. Takes about 0.5 ms if few objects survive. */
  collectYoung(): void;
  /** Collects the whole heap. Takes tens of milliseconds or more. */
  collectAll(): void;
}

/** Returns the collector. V8 exposes `gc` only in contexts that are created while the flag is set. */
export function garbageCollector(): GarbageCollector {
  setFlagsFromString('--expose-gc');
  const collect: unknown = runInNewContext('gc');
  setFlagsFromString('--no-expose-gc');
  if (typeof collect !== 'function') return { collectYoung() {}, collectAll() {} };
  return { collectYoung: () => void collect({ type: 'minor' }), collectAll: () => void collect() };
}
