/**
 * Finds the credentials and the vhost of a CONNECT. For each of them, the first source that exists is used:
 *
 *   user    name and password; the client's certificate (mqtt.ssl_cert_login); mqtt.default_user
 *   vhost   `vhost:user` (unless mqtt.ignore_colons_in_username); the mapping of certificates; that of ports; mqtt.vhost
 *
 * Source: the behaviour of RabbitMQ's MQTT plugin.
 */
import { MqttError, ReasonCode } from '../../../../proto/mqtt/errors.ts';
import type { Connect } from '../../../../proto/mqtt/packets.ts';
import type { ClientSocket } from '../../../network/client-socket.ts';
import { type Credentials, certificateCredentials } from '../../../network/login.ts';
import { certificateUser } from '../../../network/tls/certificate-user.ts';
import type { MqttContext } from '../context.ts';

const PORT_MAPPING = 'mqtt_port_to_vhost_mapping';
const CERTIFICATE_MAPPING = 'mqtt_default_vhosts';

/** @throws MqttError */
export function loginOf(context: MqttContext, socket: ClientSocket, connect: Connect): Credentials & { vhost: string } {
  const { node, settings } = context;
  const { username, password, properties } = connect;
  if (properties.authenticationMethod !== undefined) {
    const text = 'authentication methods are not supported, expected a password, a token as password, or a certificate';
    throw new MqttError(ReasonCode.badAuthenticationMethod, text);
  }
  const vhost = vhostOfPort(context, socket.port);
  if (username !== null || password !== null) {
    // The name may be missing if the password is a token, which contains the name.
    const name = username ?? '';
    const colon = settings.isColonIgnored ? -1 : name.lastIndexOf(':');
    const login = { mechanism: 'PLAIN', user: name.slice(colon + 1), vhost: colon > 0 ? name.slice(0, colon) : vhost };
    if (password !== null) return { ...login, password: password.toString() };
    return { ...login, problem: `user ${JSON.stringify(login.user)} gave no password` };
  }
  const certified = settings.isCertificateLogin ? certificateCredentials(node, socket) : null;
  if (certified !== null) return { ...certified, vhost: vhostOfCertificate(context, certified) ?? vhost };
  if (settings.isAnonymousAllowed) {
    return { mechanism: 'ANONYMOUS', user: settings.defaultUser, password: settings.defaultPass.expose(), vhost };
  }
  const problem = 'the client gave no credentials, and mqtt.allow_anonymous is false';
  return { mechanism: 'ANONYMOUS', user: '', problem, vhost };
}

/** Checks `mqtt.ssl_cert_client_id_from`, so that a device cannot take over the session of another. @throws MqttError */
export function checkClientId({ settings }: MqttContext, socket: ClientSocket, clientId: string): void {
  const { clientIdFrom: from, clientIdSanType: sanType, clientIdSanIndex: sanIndex } = settings;
  if (from === null) return;
  const certificate = socket.peerNames();
  const expected = certificate === null ? null : certificateUser(certificate, { from, sanType, sanIndex });
  if (expected === null || expected === clientId) return;
  const text = `client id ${JSON.stringify(clientId)}: expected ${JSON.stringify(expected)}, as in the certificate`;
  throw new MqttError(ReasonCode.clientIdNotValid, text);
}

export function vhostOfPort(context: MqttContext, port: number): string {
  return mappedVhost(context, PORT_MAPPING, String(port)) ?? context.settings.vhost;
}

function vhostOfCertificate(context: MqttContext, credentials: Credentials): string | null {
  if (!('certificate' in credentials)) return null;
  const { user, certificate } = credentials;
  return (
    mappedVhost(context, CERTIFICATE_MAPPING, user) ?? mappedVhost(context, CERTIFICATE_MAPPING, certificate.subject)
  );
}

function mappedVhost(context: MqttContext, parameter: string, key: string): string | null {
  const mapping = context.globalParameter(parameter);
  const vhost: unknown = typeof mapping === 'object' && mapping !== null ? Reflect.get(mapping, key) : null;
  return typeof vhost === 'string' ? vhost : null;
}
