// The broker of the soak test: a Warren process of this checkout in a temporary folder, or a running broker
// of which at least the address is known.
import { join } from 'node:path';
import { root, WarrenNode } from '../support/broker-node.mjs';
import { Workshop } from '../support/workshop.mjs';

const inside = new URL('inside.mjs', import.meta.url).href;

export function runningBroker({ uri, pid, dataDir }) {
  return {
    uri,
    pid,
    dataDir,
    adminPort: null,
    memoryFile: null,
    isRunning: () => true,
    ending: () => '',
    stop: async () => 0,
  };
}

export async function startBroker({ folder, program, warrenctl, moreSettings }) {
  const node = Object.assign(new WarrenNode(new Workshop()), { program, settings: moreSettings });
  const memoryFile = join(node.folder, 'memory.json');
  if (folder !== null) node.dataDir = join(folder, 'data');
  node.nodeFlags = ['--import', inside];
  node.variables = { SOAK_MEMORY_FILE: memoryFile };
  node.onOutput = (chunk) => process.stderr.write(chunk);
  await node.start();
  const { pid, ports, cookieFile } = await node.ready();
  return {
    uri: `amqp://guest:guest@127.0.0.1:${ports.amqp}`,
    pid,
    dataDir: node.dataDir,
    memoryFile,
    adminPort: ports.admin,
    cookieFile,
    warrenctl: warrenctl ?? join(root, 'bin/warrenctl'),
    isRunning: () => node.ending === null,
    ending: () => node.ending,
    /** @returns its exit code, or the signal that ended it */
    stop: () => node.stop().then(() => node.ending),
  };
}
