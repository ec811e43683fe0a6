/** Returns the `status` of the node with this data directory, as an operator gets it. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Fields, numberOf, textsOf } from '../../../node/admin/admin-codec.ts';
import { GrpcLink } from '../../../node/cli/grpc-link.ts';

export interface ShownStatus {
  readonly warnings: readonly string[];
  numberOf(name: string): number;
}

export async function statusOf(dataDir: string): Promise<ShownStatus> {
  const address = readFileSync(join(dataDir, 'admin-address'), 'utf8').trim();
  const cookie = readFileSync(join(dataDir, '.erlang.cookie'), 'utf8').trim();
  const link = await GrpcLink.open({ address, cookie, timeoutMs: 20_000 });
  try {
    const status: Fields = await link.call('Status', {});
    return { warnings: textsOf(status, 'warnings'), numberOf: (name) => numberOf(status, name) };
  } finally {
    link.close();
  }
}
