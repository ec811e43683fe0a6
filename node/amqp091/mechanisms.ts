/**
 * Decides which login mechanisms a client may use, and which user a certificate names (EXTERNAL).
 *
 * Source: RFC 4422, appendix A; RabbitMQ's setting `auth_mechanisms`.
 */

import type { ClientSocket } from '../network/client-socket.ts';
import type { FrontEndSettings } from '../network/front-end-context.ts';
import { certificateUser } from '../network/tls/certificate-user.ts';

type CertifiedSocket = Pick<ClientSocket, 'peerNames'>;

/** Returns the configured mechanisms that Warren implements. EXTERNAL needs a verified certificate. */
export function offeredMechanisms(settings: FrontEndSettings, socket: CertifiedSocket): readonly string[] {
  return settings.mechanisms.filter(
    (name) => name === 'PLAIN' || name === 'AMQPLAIN' || (name === 'EXTERNAL' && socket.peerNames() !== null),
  );
}

/** Returns the user that the certificate names, or null. As in RabbitMQ, the client cannot ask for another one. */
export function externalUser(settings: FrontEndSettings, socket: CertifiedSocket): string | null {
  const names = socket.peerNames();
  return names === null ? null : certificateUser(names, settings.certificateLogin);
}
