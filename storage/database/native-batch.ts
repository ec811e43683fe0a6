/**
 * The only file that uses the internal calls of classic-level's batches. It reuses one native batch for all
 * writes.
 *
 * The public calls create a new batch for each write. V8 frees the native memory of a batch late, because V8 does not
 * know its size, so large commits may leave hundreds of megabytes behind. The internal calls can clear and refill a
 * batch. They also cost only a fraction of the time per operation.
 */
import type { WriteBatch } from './key-value.ts';
import type { ValuePacker } from './packed-values.ts';

interface NativeCalls {
  _put(key: Buffer, value: Buffer): void;
  _del(key: Buffer): void;
  _clear(): void;
  _write(options: { readonly sync: boolean }): Promise<void>;
  close(): Promise<void>;
}

/** A batch keeps the memory of its largest write. If it is larger than this, the batch is not reused. */
const KEPT_BYTES_MAX = 32 * 1024 * 1024;

export class NativeBatch {
  private readonly batch: NativeCalls;

  private constructor(batch: NativeCalls) {
    this.batch = batch;
  }

  /**
   * Wraps a batch of classic-level.
   * @param batch the result of `level.batch()`
   * @throws Error if this release of classic-level has other batches
   */
  static of(batch: object): NativeBatch {
    if (!hasNativeCalls(batch)) throw new Error('the batches of this classic-level can not be reused');
    return new NativeBatch(batch);
  }

  /** Writes `batch`. Its bytes are copied before this method returns. */
  write(batch: WriteBatch, isSync: boolean, packer: ValuePacker | null): Promise<void> {
    const native = this.batch;
    native._clear();
    for (let i = 0; i < batch.length; i++) {
      const key = batch.keys[i]!;
      const value = batch.values[i]!;
      if (value === null) native._del(key);
      else native._put(key, packer === null ? value : packer.pack(key, value));
    }
    return native._write({ sync: isSync });
  }

  /** Ends a write, and returns whether this batch may be reused. */
  end(bytes: number): boolean {
    this.batch._clear();
    if (bytes <= KEPT_BYTES_MAX) return true;
    void this.batch.close();
    return false;
  }
}

function hasNativeCalls(batch: object): batch is NativeCalls {
  return ['_put', '_del', '_clear', '_write', 'close'].every((name) => typeof Reflect.get(batch, name) === 'function');
}
