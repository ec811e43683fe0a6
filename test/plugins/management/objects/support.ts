/** Clients and users for the tests of queues, exchanges, bindings and connections. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type ChannelModel, type ConfirmChannel, connect } from 'amqplib';
import { temporaryFolder } from '../../../support/temporary-folder.ts';
import { type ApiNode, startApiNode } from '../support/api.ts';

type Context = Parameters<typeof startApiNode>[0];

export const PASSWORD = 'secret';

/**
 * Starts a node with the virtual hosts `v` and `other`. `guest` may do everything in both. `plain` and `monitor` may use
 * the names in `v` that begin with `own`. `root` is an administrator without permissions.
 */
export async function startWithUsers(context: Context, definitions: object = {}): Promise<ApiNode> {
  const grant = (user: string, vhost: string, pattern: string) => ({
    user,
    vhost,
    configure: pattern,
    write: pattern,
    read: pattern,
  });
  const text = JSON.stringify({
    vhosts: [{ name: 'v' }, { name: 'other' }],
    users: [
      { name: 'guest', password: 'guest', tags: ['administrator'] },
      { name: 'root', password: PASSWORD, tags: ['administrator'] },
      { name: 'monitor', password: PASSWORD, tags: ['monitoring'] },
      { name: 'plain', password: PASSWORD, tags: ['management'] },
    ],
    permissions: [
      grant('guest', 'v', '.*'),
      grant('guest', 'other', '.*'),
      grant('plain', 'v', '^own'),
      grant('monitor', 'v', '^own'),
    ],
    ...definitions,
  });
  const file = join(temporaryFolder('objects'), 'definitions.json');
  writeFileSync(file, text);
  return startApiNode(context, { config: { load_definitions: file, collect_statistics_interval: 1000 } });
}

export interface AmqpClient {
  readonly model: ChannelModel;
  readonly channel: ConfirmChannel;
  /** Resolves with the text with which the broker closed the connection. */
  readonly closed: Promise<string>;
}

/** The connection ends when its node stops. */
export async function amqpClient(port: number | null, vhost: string, username = 'guest'): Promise<AmqpClient> {
  assert.ok(port !== null);
  const password = username === 'guest' ? 'guest' : PASSWORD;
  const clientProperties = { connection_name: `client of ${username}` };
  const model = await connect(
    { hostname: '127.0.0.1', port, vhost, username, password },
    { clientProperties, noDelay: true },
  );
  model.on('error', () => {});
  const closed = new Promise<string>((resolve) => model.once('close', (error) => resolve(String(error))));
  return { model, channel: await model.createConfirmChannel(), closed };
}

export function valuesOf(objects: readonly Record<string, unknown>[], key: string): unknown[] {
  return objects.map((object) => object[key]);
}
