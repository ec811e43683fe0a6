// The bare program: the least that scenario M costs with Node.js and LevelDB. Three processes pass bodies over plain
// sockets, and all of them sync a message before it is confirmed. The consumer uses a follower. There is no framing,
// routing, checksum or acknowledgement by the consumer. This file starts the processes and is their client.
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { sampleLoad } from './sample.mjs';
import { traffic } from './scenarios.mjs';
import { dial, onCount } from './sockets.mjs';

const script = fileURLToPath(new URL('bare-node.mjs', import.meta.url));
const { bodyBytes, unconfirmedMax } = traffic;

/** Returns the figures of one run on new processes. */
export async function measureBare(workshop, seconds) {
  const folder = workshop.makeFolder('bare');
  const children = [];
  const startNode = (name, ports = []) => {
    const words = [script, join(folder, name), ...ports.map(String)];
    const child = workshop.start(process.execPath, words, { stdio: ['ignore', 'ignore', 'inherit', 'ipc'] });
    children.push(child);
    return portOf(child);
  };
  try {
    const followerPorts = await Promise.all([startNode('follower-1'), startNode('follower-2')]);
    const leaderPort = await startNode('leader', followerPorts);
    const consumer = (await dial(followerPorts[0])).resume();
    keepPublishing(await dial(leaderPort));
    const pids = children.map(({ pid }) => pid);
    return await sampleLoad(pids, seconds, () => consumer.bytesRead / bodyBytes);
  } finally {
    for (const child of children) await workshop.stop(child, 'SIGKILL');
    workshop.removeFolder(folder);
  }
}

function portOf(child) {
  return new Promise((resolve, reject) => {
    child.once('message', resolve);
    child.ended.then((status) => reject(new Error(`${script} ended with ${status} before it was ready`)));
  });
}

function keepPublishing(socket) {
  const bodies = Buffer.alloc(bodyBytes * unconfirmedMax, 'x');
  let confirmedCount = 0;
  onCount(socket, (count) => {
    socket.write(bodies.subarray(0, (count - confirmedCount) * bodyBytes));
    confirmedCount = count;
  });
  socket.write(bodies);
}
