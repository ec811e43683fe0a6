/**
 * Overwrites memory at the moment when its owner takes it back for reuse, in tests only.
 *
 * A holder that still reads such memory would see the old bytes most of the time, and a test would miss the mistake.
 * The test runner and the fault tests set the variable, and the nodes that they start inherit it.
 *
 * Source: docs/decisions/0044-bulk-data-on-a-socket.md.
 */

export const POISON_BYTE = 0xdb;
const isPoisoning = process.env['WARREN_TEST_POISON'] === '1';

/** Declares that no holder may read the first `bytes` of `memory` again. Hot path. */
export function poison(memory: Uint8Array, bytes = memory.length): void {
  if (isPoisoning) memory.fill(POISON_BYTE, 0, bytes);
}
