/** A minimal proxy. It sends its header in one packet with the first bytes of the client, as HAProxy does. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import type { TestContext } from 'node:test';

/** Returns the port of the proxy. */
export async function startRelay(context: TestContext, targetPort: number, header: Buffer): Promise<number> {
  const relay = createServer((client) => {
    const target = connect(targetPort, '127.0.0.1');
    client.on('error', () => target.destroy());
    target.on('error', () => client.destroy()).pipe(client);
    client.once('data', (first: Buffer) => {
      target.write(Buffer.concat([header, first]));
      client.pipe(target);
    });
  });
  await once(relay.listen(0, '127.0.0.1'), 'listening');
  context.after(() => void relay.close());
  return (relay.address() as AddressInfo).port;
}
