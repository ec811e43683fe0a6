/**
 * Negotiates the terms of a CONNECT, and checks its credentials. For user and vhost, the first source that exists is
 * used:
 *
 *   user    HTTP authentication (web_stomp.use_http_auth); `login`; the certificate (stomp.ssl_cert_login);
 *           stomp.default_user
 *   vhost   `host`, if such a vhost exists; stomp.default_vhost
 *
 * Source: STOMP 1.2, "Protocol Negotiation" and "Heart-beating"; the behaviour of RabbitMQ's STOMP plugin.
 */
import { randomBytes } from 'node:crypto';
import { invalidHeader, StompError } from '../../../../proto/stomp/errors.ts';
import { STOMP_VERSIONS, type StompVersion } from '../../../../proto/stomp/frame-head.ts';
import type { AuthResult } from '../../../access/access.ts';
import { parseAuthorization } from '../../../access/authorization.ts';
import type { Identity } from '../../../broker/session.ts';
import { refusedLoginText } from '../../../logging/refused-login.ts';
import { type ClientSocket, connectionName } from '../../../network/client-socket.ts';
import { reportLogin } from '../../../network/login-report.ts';
import { certificateUser } from '../../../network/tls/certificate-user.ts';
import type { StompContext } from '../context.ts';
import type { Headers } from '../mapping/header-values.ts';

const HEARTBEAT_MS_MIN = 1000;
const HEARTBEAT_MS_MAX = 24 * 3600 * 1000;

export interface Terms {
  readonly version: StompVersion;
  readonly sessionId: string;
  /** The heart-beat intervals of the broker and of the client; 0 for none. */
  readonly sendMs: number;
  readonly receiveMs: number;
}

export interface Login {
  readonly identity: Identity;
  readonly mechanism: 'PLAIN' | 'EXTERNAL' | 'ANONYMOUS';
}

/** The client learns only that the login was refused. */
export class LoginRefused extends StompError {
  /** For the log. */
  readonly detail: string;

  constructor(user: string, reason: string) {
    super('Bad CONNECT', `Access refused for user '${user}'`);
    this.detail = refusedLoginText(user, reason);
  }
}

interface Attempt {
  readonly mechanism: Login['mechanism'];
  readonly user: string;
  readonly result: AuthResult | Promise<AuthResult>;
}

/** @throws StompError */
export function termsOf(headers: Headers): Terms {
  const accepted = headers.get('accept-version') ?? '1.0';
  const version = STOMP_VERSIONS.findLast((known) => accepted.split(',').some((name) => name.trim() === known));
  if (version === undefined) {
    throw new StompError('Version mismatch', `Supported versions are ${STOMP_VERSIONS}\n`);
  }
  const heartbeat = headers.get('heart-beat') ?? '0,0';
  const [, offered, wanted] = /^ *(\d+) *, *(\d+) *$/.exec(heartbeat) ?? [];
  if (wanted === undefined)
    throw invalidHeader('heart-beat', heartbeat, 'two numbers of milliseconds, such as 10000,0');
  const sessionId = `session-${randomBytes(16).toString('base64url')}`;
  return { version, sessionId, sendMs: intervalOf(Number(wanted)), receiveMs: intervalOf(Number(offered)) };
}

/** @throws LoginRefused */
export async function logIn(context: StompContext, socket: ClientSocket, headers: Headers): Promise<Login> {
  const { broker } = context.node;
  const host = headers.get('host');
  const vhost = host !== undefined && (await context.hasVhost(host)) ? host : context.settings.defaultVhost;
  const attempt = attemptOf(context, socket, headers, vhost);
  const result = await attempt.result;
  reportLogin(broker.events, socket, attempt, result);
  if (result.type === 'refused') throw new LoginRefused(attempt.user, result.reason);
  const { user, tags, rights } = result;
  const connection = { connectionId: broker.nextConnectionId(), connectionName: connectionName(socket) };
  return { mechanism: attempt.mechanism, identity: { user, tags, rights, vhost, ...connection, protocol: 'stomp' } };
}

function attemptOf({ node, settings }: StompContext, socket: ClientSocket, headers: Headers, vhost: string): Attempt {
  const byPassword = (mechanism: Login['mechanism'], user: string, password: string): Attempt => ({
    mechanism,
    user,
    result: node.access.authenticate(user, password, socket.accessHost, { vhost }),
  });
  const http = settings.isHttpAuthUsed ? parseAuthorization(socket.authorization ?? '') : null;
  if (http !== null) return byPassword('PLAIN', http.name, http.password);

  const login = headers.get('login');
  const passcode = headers.get('passcode');
  const names = settings.isCertificateLogin && login === undefined ? socket.peerNames() : null;
  if (names !== null) {
    const user = certificateUser(names, node.settings.certificateLogin);
    const reason = `the certificate has no ${node.settings.certificateLogin.from} (ssl_cert_login_from)`;
    if (user === null) return { mechanism: 'EXTERNAL', user: '', result: { type: 'refused', reason } };
    return { mechanism: 'EXTERNAL', user, result: node.access.authenticateProven(user, socket.accessHost, { vhost }) };
  }
  const user = login ?? settings.defaultUser;
  if (passcode !== undefined) return byPassword('PLAIN', user, passcode);
  if (user === settings.defaultUser) return byPassword('ANONYMOUS', user, settings.defaultPass.expose());
  return { mechanism: 'PLAIN', user, result: { type: 'refused', reason: 'the client sent no passcode' } };
}

function intervalOf(askedMs: number): number {
  return askedMs === 0 ? 0 : Math.min(Math.max(askedMs, HEARTBEAT_MS_MIN), HEARTBEAT_MS_MAX);
}
