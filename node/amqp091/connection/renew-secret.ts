/**
 * connection.update-secret: the client renews its token, or sends its new password. The connection is not read
 * meanwhile, so that renewals apply in order and can't pile up.
 *
 * Source: RabbitMQ's extension of AMQP 0-9-1; the texts are RabbitMQ's.
 */
import { ReplyCode } from '../../../proto/amqp091/errors.ts';
import { MethodId } from '../../../proto/amqp091/methods.generated.ts';
import { renewLogin } from '../../network/login.ts';
import { connectionError } from '../method-errors.ts';
import type { Connection } from './connection.ts';

export async function renewSecret(connection: Connection, secret: string): Promise<void> {
  connection.pauseReading('secret', 'its new token is being checked');
  const reason = await renewLogin(connection.identity, secret, () =>
    [...connection.channels()].flatMap(({ consuming }) =>
      [...consuming.consumers()].map(({ queue }) => queue.definition.name),
    ),
  );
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
