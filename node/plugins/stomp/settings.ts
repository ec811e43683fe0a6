/** Declares the settings of STOMP and of STOMP over WebSocket. The names are those of RabbitMQ 3.13. */
import { Secret } from '../../config/secret.ts';
import { scalar } from '../../config/setting.ts';
import { settingGroup } from '../../config/setting-group.ts';
import { tcpPortSettings, timeLimit, webSocketSettings } from '../../config/settings/ports.ts';
import { boolean, filledText, integer, oneOf, secret, text } from '../../config/values.ts';

export const STOMP_PORTS = [61613, 61614] as const;
export const WEB_STOMP_PORTS = [15674, 15673] as const;
/** The largest frame before the login. It has room for a token as the passcode. */
export const STOMP_LOGIN_BYTES_MAX = 64 * 1024;

const stomp = settingGroup('stomp', {
  defaultUser: scalar({
    key: 'stomp.default_user',
    type: text,
    default: 'guest',
    doc: 'User of clients that send no `login`.',
  }),
  defaultPass: scalar({
    key: 'stomp.default_pass',
    type: { ...secret, expected: 'a string', parse: (value) => new Secret(value) },
    default: new Secret('guest'),
    defaultText: 'guest',
    doc: 'Password of `stomp.default_user`.',
  }),
  isCertificateLogin: scalar({
    key: 'stomp.ssl_cert_login',
    type: boolean,
    default: false,
    doc: 'A client with a verified certificate needs no `login`. `ssl_cert_login_from` selects its user name.',
  }),
  isConnectImplicit: scalar({
    key: 'stomp.implicit_connect',
    type: boolean,
    default: false,
    doc: 'A client may omit CONNECT. It is then logged in without credentials, uses STOMP 1.0, and gets no CONNECTED.',
  }),
  defaultVhost: scalar({
    key: 'stomp.default_vhost',
    type: filledText,
    default: '/',
    doc: 'Vhost of a client whose header `host` is missing or names no vhost.',
  }),
  topicExchange: scalar({
    key: 'stomp.default_topic_exchange',
    type: filledText,
    default: 'amq.topic',
    doc: 'Exchange of the destinations that begin with `/topic/`. The node does not declare it.',
  }),
  isNackRequeued: scalar({
    key: 'stomp.default_nack_requeue',
    type: boolean,
    default: true,
    doc: 'Whether a NACK without the header `requeue` returns the message to its queue.',
  }),
  isServerHidden: scalar({
    key: 'stomp.hide_server_info',
    type: boolean,
    default: false,
    doc: 'Omits the header `server` of CONNECTED.',
  }),
  hasTrailingLineFeed: scalar({
    key: 'stomp.trailing_lf',
    type: boolean,
    default: true,
    doc: 'Sends a line feed after the NUL of each frame.',
  }),
  loginTimeoutMs: scalar({
    key: 'stomp.login_timeout',
    type: timeLimit,
    default: 10_000,
    unit: 'milliseconds',
    doc: 'Time limit for a new connection to log in.',
  }),
  frameBytesMax: scalar({
    key: 'stomp.max_frame_size',
    type: integer(1, 2 ** 30),
    default: 4 * 1024 * 1024,
    unit: 'bytes',
    doc: 'Largest frame from a client. `max_message_size` also applies.',
  }),
});

/** The name of a group decides which plugin its settings enable. */
const webStomp = settingGroup('web_stomp', {
  isHttpAuthUsed: scalar({
    key: 'web_stomp.use_http_auth',
    type: boolean,
    default: false,
    doc: 'The password or Bearer token of the HTTP request replaces `login` and `passcode` of CONNECT.',
  }),
  webSocketFrame: scalar({
    key: 'web_stomp.ws_frame',
    type: oneOf('text', 'binary'),
    default: 'text' as const,
    doc: 'Type of the WebSocket messages that the node sends. A frame whose body is not UTF-8 is always binary.',
  }),
});

export const stompPorts = tcpPortSettings('stomp', ...STOMP_PORTS);
export const webStompPorts = webSocketSettings('web_stomp', ...WEB_STOMP_PORTS, ['web_stomp.port']);
export const stompSettings = {
  ...stompPorts.settings,
  ...stomp.settings,
  ...webStomp.settings,
  ...webStompPorts.settings,
};

export function stompSettingsOf(values: Parameters<typeof stomp.read>[0] & Parameters<typeof webStomp.read>[0]) {
  return { ...stomp.read(values), ...webStomp.read(values) };
}

export type StompSettings = ReturnType<typeof stompSettingsOf>;
