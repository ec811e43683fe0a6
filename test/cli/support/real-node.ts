/** Runs warrenctl in this process against real nodes, over gRPC. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { GrpcLink } from '../../../node/cli/grpc-link.ts';
import { type StartedNode, type StartNodeOptions, startNode } from '../../../node/index.ts';
import { temporaryFolder } from '../../support/temporary-folder.ts';
import { type Outcome, type RunOptions, run } from './run-line.ts';

/** Runs a command line whose words are separated by spaces. */
export type Control = (line: string, options?: RunOptions) => Promise<Outcome>;

export function controlOf(adminPort: number | null, cookieFile: string): Control {
  const target = ['--address', `127.0.0.1:${adminPort}`, `--erlang-cookie=${readFileSync(cookieFile, 'utf8').trim()}`];
  return (line, options) =>
    run([...target, ...line.split(' ')], { ...options, openLink: (link) => GrpcLink.open(link) });
}

export async function startControlledNode(
  config: StartNodeOptions['config'] = {},
): Promise<{ node: StartedNode; control: Control }> {
  const dataDir = temporaryFolder('commands');
  const node = await startNode({ dataDir, admin: true, mqtt: true, stomp: true, config });
  return { node, control: controlOf(node.ports.admin, join(dataDir, '.erlang.cookie')) };
}
