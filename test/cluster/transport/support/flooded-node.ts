/**
 * Runs the port of a node in a separate process, for `Flooded`.
 */
import { reportTo } from './flooded.ts';
import { TestNode } from './peer-nodes.ts';

const node = new TestNode({ name: 'rabbit@flooded' });
await node.links.start();
reportTo(process, node.links.port);
