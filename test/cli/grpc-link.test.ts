/**
 * The connection of warrenctl to a node that does not run.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { GrpcLink } from '../../node/cli/grpc-link.ts';

/** Number of timers that keep the process running. */
const timers = (): number => process.getActiveResourcesInfo().filter((resource) => resource === 'Timeout').length;

test('a command ends immediately if the port is closed, and no timer keeps the process running', async () => {
  const before = timers();
  await assert.rejects(GrpcLink.open({ address: '127.0.0.1:1', cookie: 'c', timeoutMs: 20_000 }), {
    message: 'no node answers at 127.0.0.1:1',
  });
  assert.equal(timers(), before);
});
