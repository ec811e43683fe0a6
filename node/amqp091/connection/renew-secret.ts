/**
 * connection.update-secret: the client renews its token, or sends its new password. The connection is not read
 * meanwhile, so that renewals apply in order and can't pile up.
 *
 * Source: RabbitMQ's extension of AMQP 0-9-1; the texts are RabbitMQ's.
 */
import { ReplyCode } from '../../../proto/amqp091/errors.ts';
import { MethodId } from '../../../proto/amqp091/methods.generated.ts';
import { whenDecided } from '../../access/access.ts';
import { connectionError } from '../method-errors.ts';
import type { Connection } from './connection.ts';

export async function renewSecret(connection: Connection, secret: string): Promise<void> {
  connection.pauseReading('secret', 'its new token is being checked');
  const reason = (await connection.identity.rights.renew(secret)) ?? (await lostPermission(connection));
  connection.resumeReading('secret');
  if (connection.state !== 'running') return;
  if (reason === null) {
    connection.sendMethod({ name: 'connection.update-secret-ok' });
    return;
  }
  connection.context.log.warning(`${connection.name}: new secret refused: ${reason}`);
  const text = 'New secret was refused by one of the backends';
  connection.fail(connectionError(ReplyCode.notAllowed, text, MethodId.connectionUpdateSecret));
}

/**
 * Returns the error if a new token no longer allows the vhost or a consumer, otherwise null. These permissions are
 * otherwise checked only when the vhost or the consumer is opened.
 */
async function lostPermission(connection: Connection): Promise<string | null> {
  const { rights, vhost } = connection.identity;
  if (rights.expiresAtMs === Number.POSITIVE_INFINITY) return null;
  if (!(await whenDecided(() => rights.mayEnterVhost(vhost)))) return `no access to vhost '${vhost}'`;
  const consumers = [...connection.channels()].flatMap(({ consuming }) => [...consuming.consumers()]);
  for (const name of new Set(consumers.map(({ queue }) => queue.definition.name))) {
    const isAllowed = await whenDecided(() => rights.isAllowed(vhost, 'read', 'queue', name));
    if (!isAllowed) return `no read access to queue '${name}', from which the connection consumes`;
  }
  return null;
}
