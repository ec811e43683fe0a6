/** Starts the nodes of a cluster in the process of the test, which can then look into them. The caller stops them. */
import { type StartedNode, type StartNodeOptions, startNode } from '../../../node/index.ts';
import { temporaryFolder } from '../temporary-folder.ts';
import { freePort } from './ports.ts';

export async function startEmbeddedCluster(count: number, options: StartNodeOptions): Promise<StartedNode[]> {
  const ports = await Promise.all(Array.from({ length: count }, freePort));
  const members = ports.map((port, i) => [
    `cluster_formation.classic_config.nodes.${i + 1}`,
    `n${i}@localhost:${port}`,
  ]);
  const shared = {
    ...Object.fromEntries(members),
    'cluster.interface': '127.0.0.1',
    'cluster.node_timeout': 60_000,
    'warren.cookie': 'the cookie of several nodes in one process',
  };
  const start = (port: number, i: number): Promise<StartedNode> => {
    const config: NonNullable<StartNodeOptions['config']> = {
      ...shared,
      'cluster.port': port,
      'warren.node_name': `n${i}@localhost`,
    };
    return startNode({ ...options, dataDir: temporaryFolder('embedded'), config });
  };
  return Promise.all(ports.map(start));
}
