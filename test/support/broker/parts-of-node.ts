/** Starts and stops a node, to learn what its plugins register. */
import { startNode } from '../../../node/index.ts';
import type { Operable } from '../../../node/wiring/node-options.ts';

export async function partsOfNode(): Promise<Operable> {
  const found: Operable[] = [];
  const node = await startNode({ testing: { onOperable: (parts) => void found.push(parts) } });
  await node.stop();
  return found[0]!;
}
