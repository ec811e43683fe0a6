/** A client that is still logging in must not stay on a node that has sent all others away. */
import { type TestContext, test } from 'node:test';
import { startNode } from '../../node/index.ts';
import { control, LocalCluster } from '../clustered/support/local-cluster.ts';
import { start } from '../support/raw-client/connect.ts';
import { RawConnection } from '../support/raw-client/connection.ts';

async function expectDroppedBy(t: TestContext, port: number, action: () => Promise<unknown>): Promise<void> {
  const connection = await RawConnection.dial({ host: '127.0.0.1', port });
  t.after(() => connection.destroy());
  await start(connection);
  await action();
  await connection.expectDropped(3000); // sooner than the time limit of the handshake
}

test('a node that stops inside a program disconnects a client that is logging in', async (t) => {
  const node = await startNode();
  await expectDroppedBy(t, node.ports.amqp, () => node.stop());
});

test('a drain disconnects a client that is logging in', async (t) => {
  const [node] = await new LocalCluster(t).start('--nodes', '1');
  await expectDroppedBy(t, node!.ports.amqp, () => control(node!, 'drain'));
});
