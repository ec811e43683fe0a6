// One process of the bare program (bare.mjs): `bare-node.mjs FOLDER [PORT...]`. With the ports of followers it is the
// leader, otherwise a follower. It sends its own port to the parent process.
import { createServer } from 'node:net';
import { Level } from 'level';
import { traffic } from './scenarios.mjs';
import { dial, ignoreErrors, onCount, sendCount, uint32 } from './sockets.mjs';

/** Number of batches that stay stored. Older ones are deleted, as a queue deletes acknowledged messages. */
const keptBatches = 7;

const [folder, ...followerPorts] = process.argv.slice(2);
const database = new Level(folder, {
  keyEncoding: 'buffer',
  valueEncoding: 'buffer',
  compression: false,
  writeBufferSize: 8 * 2 ** 20,
});
await database.open();

const followers = await Promise.all(followerPorts.map(Number).map(dial));
const accept = followers.length > 0 ? servePublisher : createFollower();
const server = createServer({ noDelay: true }, (socket) => accept(ignoreErrors(socket)));
server.listen(0, '127.0.0.1', () => process.send(server.address().port));

/** Replicates the publisher's messages, and confirms those that all processes have synced. */
function servePublisher(publisher) {
  const syncedCounts = new Array(followers.length + 1).fill(0);
  let confirmedCount = 0;
  const onSyncedBy = (index) => (count) => {
    syncedCounts[index] = count;
    const commonCount = Math.min(...syncedCounts);
    if (commonCount === confirmedCount) return;
    confirmedCount = commonCount;
    sendCount(publisher, confirmedCount);
  };
  for (const [index, follower] of followers.entries()) onCount(follower, onSyncedBy(index));
  const append = createAppender(onSyncedBy(followers.length));
  publisher.on('data', (chunk) => {
    for (const follower of followers) follower.write(chunk);
    append(chunk);
  });
}

/** Returns a follower's handler of connections. The first one is from the leader, and the second from the consumer. */
function createFollower() {
  let leader = null;
  let consumer = null;
  const append = createAppender((count) => sendCount(leader, count));
  return (socket) => {
    if (leader !== null) {
      consumer = socket;
      return;
    }
    leader = socket;
    leader.on('data', (chunk) => {
      append(chunk);
      consumer?.write(chunk);
    });
  };
}

/** Returns a function that stores a chunk. Chunks that arrive in one turn, or during a write, share a synced record. */
function createAppender(onSynced) {
  const pending = [];
  let isWriting = false;
  let syncedBytes = 0;
  let batchCount = 0;

  async function flush() {
    if (isWriting) return;
    isWriting = true;
    while (pending.length > 0) {
      const value = Buffer.concat(pending.splice(0));
      const operations = [{ type: 'put', key: uint32(++batchCount), value }];
      if (batchCount > keptBatches) operations.push({ type: 'del', key: uint32(batchCount - keptBatches) });
      await database.batch(operations, { sync: true });
      syncedBytes += value.length;
      onSynced(Math.floor(syncedBytes / traffic.bodyBytes));
    }
    isWriting = false;
  }

  return (chunk) => {
    if (pending.push(chunk) === 1) setImmediate(flush);
  };
}
