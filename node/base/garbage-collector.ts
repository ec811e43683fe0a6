/** Runs V8's garbage collector on demand. The calls are synchronous, but buffers are freed slightly later. */
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

export interface GarbageCollector {
  /** Collects the young generation. Takes about 0.5 ms if few objects survive. */
  collectYoung(): void;
  /** Collects the whole heap. Takes tens of milliseconds or more. */
  collectAll(): void;
  /** Begins an incremental collection that compacts the heap and shrinks the young generation. One that is running already does not. */
  shrink(): void;
}

let gc: unknown = null;

/** Returns the collector. V8 exposes `gc` only in contexts that are created while the flag is set. */
export function garbageCollector(): GarbageCollector {
  if (gc === null) {
    setFlagsFromString('--expose-gc');
    gc = runInNewContext('gc');
    setFlagsFromString('--no-expose-gc');
  }
  const collect = gc;
  if (typeof collect !== 'function') return { collectYoung() {}, collectAll() {}, shrink() {} };
  return {
    collectYoung: () => void collect({ type: 'minor' }),
    // In V8 11, `type: 'major'` has no effect, so a full collection passes no options.
    collectAll: () => void collect(),
    // After a young collection, V8 decides whether to begin a full one. The flags apply only to that decision.
    shrink: () => {
      setFlagsFromString('--optimize-for-size --stress-incremental-marking');
      collect({ type: 'minor' });
      setFlagsFromString('--no-optimize-for-size --no-stress-incremental-marking');
    },
  };
}
