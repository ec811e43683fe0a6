/** Tells on which nodes of a cluster a queue has its replicas, as warrenctl lists them. */
import { control, type LocalNode } from './local-cluster.ts';

/** Names of the nodes in a list of pids: `[<warren2@localhost.17>, ...]`. */
const nodesIn = (text: string): string =>
  [...text.matchAll(/<(\w+)@/g)]
    .map(([, name]) => name)
    .sort()
    .join();

/** Returns the leader, the synchronised mirrors and the state of a queue. */
export async function placesOf(node: LocalNode, queue: string, ...options: readonly string[]): Promise<string> {
  const columns = ['name', 'pid', 'synchronised_slave_pids', 'state'];
  const rows = (await control(node, 'list_queues', '-s', ...options, ...columns)).split('\n');
  const [, pid = '', mirrors = '', state = ''] = (rows.find((row) => row.startsWith(`${queue}\t`)) ?? '').split('\t');
  return `${nodesIn(pid)}>${nodesIn(mirrors)} ${state}`;
}
