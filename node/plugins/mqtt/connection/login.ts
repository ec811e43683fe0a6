/**
 * Finds the user and the vhost of a CONNECT, and checks the credentials. For each of them, the first source that exists
 * is used:
 *
 *   user    name and password; the client's certificate (mqtt.ssl_cert_login); mqtt.default_user
 *   vhost   `vhost:user` (unless mqtt.ignore_colons_in_username); the mapping of certificates; that of ports; mqtt.vhost
 *
 * Source: the behaviour of RabbitMQ's MQTT plugin.
 */
import { MqttError, ReasonCode } from '../../../../proto/mqtt/errors.ts';
import type { Connect } from '../../../../proto/mqtt/packets.ts';
import type { AuthResult, LoginTarget } from '../../../access/access.ts';
import type { Identity } from '../../../broker/session.ts';
import { refusedLoginText } from '../../../logging/refused-login.ts';
import { type ClientSocket, connectionName } from '../../../network/client-socket.ts';
import { reportLogin } from '../../../network/login-report.ts';
import { certificateUser } from '../../../network/tls/certificate-user.ts';
import type { MqttContext } from '../context.ts';

const PORT_MAPPING = 'mqtt_port_to_vhost_mapping';
const CERTIFICATE_MAPPING = 'mqtt_default_vhosts';
const PROTOCOL_LABELS = { 3: 'mqtt310', 4: 'mqtt311', 5: 'mqtt50' } as const;

export interface Login {
  readonly identity: Identity;
  readonly mechanism: 'PLAIN' | 'EXTERNAL' | 'ANONYMOUS';
}

/** The client learns only that the login was refused. */
export class LoginRefused extends MqttError {
  /** For the log. */
  readonly detail: string;

  constructor(detail: string) {
    super(ReasonCode.badUsernameOrPassword, 'the login was refused; for details see the log of the broker');
    this.detail = detail;
  }
}

/** Has the vhost that applies if the credentials do not select one. */
type Target = Required<LoginTarget>;

interface Attempt {
  readonly mechanism: Login['mechanism'];
  readonly user: string;
  readonly vhost: string;
  readonly result: AuthResult | Promise<AuthResult>;
}

/** @throws MqttError */
export async function logIn(
  context: MqttContext,
  socket: ClientSocket,
  connect: Connect,
  clientId: string,
): Promise<Login> {
  if (connect.properties.authenticationMethod !== undefined) {
    const text = 'authentication methods are not supported, expected a password, a token as password, or a certificate';
    throw new MqttError(ReasonCode.badAuthenticationMethod, text);
  }
  const target = { vhost: mappedVhost(context, PORT_MAPPING, String(socket.port)) ?? context.settings.vhost, clientId };
  const attempt =
    byPassword(context, socket, connect, target) ??
    byCertificate(context, socket, target) ??
    anonymously(context, socket, target);
  const result = await attempt.result;
  const { broker } = context.node;
  const { mechanism, vhost } = attempt;
  const name = connectionName(socket);
  reportLogin(broker.events, socket, attempt, result);
  if (result.type === 'refused') throw new LoginRefused(refusedLoginText(attempt.user, result.reason));
  const { user, tags, rights } = result;
  const connectionId = broker.nextConnectionId();
  const protocol = PROTOCOL_LABELS[connect.version];
  const identity = { user, tags, rights, vhost, connectionId, connectionName: name, clientId, protocol };
  return { mechanism, identity };
}

/** Checks a name and a password. The name may be missing if the password is a token, which contains the name. */
function byPassword(
  { node, settings }: MqttContext,
  socket: ClientSocket,
  { username, password }: Connect,
  target: Target,
): Attempt | null {
  if (username === null && password === null) return null;
  const name = username ?? '';
  const colon = settings.isColonIgnored ? -1 : name.lastIndexOf(':');
  const vhost = colon > 0 ? name.slice(0, colon) : target.vhost;
  const user = name.slice(colon + 1);
  const result =
    password === null
      ? refused(`user ${JSON.stringify(user)} gave no password`)
      : node.access.authenticate(user, password.toString(), socket.accessHost, { ...target, vhost });
  return { mechanism: 'PLAIN', user, vhost, result };
}

function byCertificate(context: MqttContext, socket: ClientSocket, target: Target): Attempt | null {
  const names = context.settings.isCertificateLogin ? socket.peerNames() : null;
  if (names === null) return null;
  const { access, settings } = context.node;
  const user = certificateUser(names, settings.certificateLogin);
  if (user === null) {
    const result = refused(`the certificate has no ${settings.certificateLogin.from} (ssl_cert_login_from)`);
    return { mechanism: 'EXTERNAL', user: '', vhost: target.vhost, result };
  }
  const vhost =
    mappedVhost(context, CERTIFICATE_MAPPING, user) ??
    mappedVhost(context, CERTIFICATE_MAPPING, names.subject) ??
    target.vhost;
  return {
    mechanism: 'EXTERNAL',
    user,
    vhost,
    result: access.authenticateProven(user, socket.accessHost, { ...target, vhost }),
  };
}

function anonymously({ node, settings }: MqttContext, socket: ClientSocket, target: Target): Attempt {
  const result = settings.isAnonymousAllowed
    ? node.access.authenticate(settings.defaultUser, settings.defaultPass.expose(), socket.accessHost, target)
    : refused('the client gave no credentials, and mqtt.allow_anonymous is false');
  return {
    mechanism: 'ANONYMOUS',
    user: settings.isAnonymousAllowed ? settings.defaultUser : '',
    vhost: target.vhost,
    result,
  };
}

function refused(reason: string): AuthResult {
  return { type: 'refused', reason };
}

function mappedVhost({ parts }: MqttContext, parameter: string, key: string): string | null {
  const mapping = parts.globalParameter(parameter);
  const vhost: unknown = typeof mapping === 'object' && mapping !== null ? Reflect.get(mapping, key) : null;
  return typeof vhost === 'string' ? vhost : null;
}
