/**
 * Allocates the large buffers through which message bodies pass, and counts them for the whole process. V8 hardly
 * weighs such buffers when it plans a collection of the young generation, so the host of a node does that.
 */

export const bulk = {
  /** The size of all buffers so far. */
  bytes: 0,
  /** `onDue` is called for each buffer while `bytes` is above this. */
  dueBytes: Number.POSITIVE_INFINITY,
  onDue: (): void => {},
  /** How many bytes of bodies a cache tries to keep. So a buffer may be in use until this many further bytes have come. */
  keptBytes: 0,
};

/** Returns a buffer with arbitrary contents. */
export function bulkBuffer(bytes: number): Buffer<ArrayBuffer> {
  bulk.bytes += bytes;
  if (bulk.bytes > bulk.dueBytes) bulk.onDue();
  return Buffer.allocUnsafeSlow(bytes);
}
