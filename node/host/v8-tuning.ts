/**
 * Decides whether V8 is tuned, and starts the parts of that tuning.
 *
 * Node.js does not promise that a flag of V8 exists, or that it may change at run time. So flags are set only on the major
 * version on which `test/host` checks their effects. Any other version runs with V8's defaults, and needs more memory.
 * `bin/warren` has the same condition.
 */
import { compileEarly } from './early-compilation.ts';
import { keepFullCollectionsRare } from './old-generation.ts';
import { shrinkWhenQuiet } from './quiet-collections.ts';
import { keepCollectionsShort, setGrowthFactor } from './young-generation.ts';

const isTested = process.versions.node.startsWith('26.');
/** V8's own factor for the young generation. */
const DEFAULT_GROWTH = 2;

interface TunedNode {
  readonly roomBytes: number;
  readonly neededBytes: number;
  emptyCaches(): void;
}

/** Runs the start of a node with the tuning. It affects the whole process, so an embedded broker must not call it. */
export async function startTuned(node: TunedNode, start: () => Promise<void>): Promise<void> {
  if (!isTested) return start();
  keepFullCollectionsRare(() => node.roomBytes);
  keepCollectionsShort();
  shrinkWhenQuiet(node);
  await start();
  compileEarly();
}

/** Undoes the flag of `bin/warren`, for a process that runs no node. */
export function useDefaults(): void {
  if (isTested) setGrowthFactor(DEFAULT_GROWTH);
}
