/** Declares the settings of MQTT and of MQTT over WebSocket. The names are those of RabbitMQ. */
import { tcpPorts, webSocketPorts } from '../../config/classic/classic-listeners.ts';
import { values } from '../../config/classic/classic-rules.ts';
import { STORAGE_REASON } from '../../config/known-keys.ts';
import type { PluginSettings } from '../../config/plugin-settings.ts';
import { Secret } from '../../config/secret.ts';
import { type Setting, scalar, type ValuesOf } from '../../config/setting.ts';
import { clusterSettings } from '../../config/settings/cluster.ts';
import { countLimit } from '../../config/settings/limits.ts';
import {
  ignoredProtocolKeys,
  tcpPortSettings,
  timeLimit,
  toleratedProtocolValues,
  webSocketSettings,
} from '../../config/settings/ports.ts';
import { EMPTY } from '../../config/unusable-values.ts';
import { boolean, byteSize, filledText, integer, oneOf, orInfinity, secret, text } from '../../config/values.ts';

export const MQTT_PORTS = [1883, 8883] as const;
export const WEB_MQTT_PORTS = [15675, 15676] as const;

/** The largest remaining length that MQTT can encode. */
const PACKET_BYTES_MAX = 268_435_455;
const SUBSCRIPTION_TTL = 'mqtt.subscription_ttl';

export const mqttSettings = {
  isAnonymousAllowed: scalar({
    key: 'mqtt.allow_anonymous',
    type: boolean,
    default: true,
    doc: 'A client without a user name and password logs in as `mqtt.default_user`.',
  }),
  defaultUser: scalar({ key: 'mqtt.default_user', type: text, default: 'guest', doc: 'User of anonymous clients.' }),
  defaultPass: scalar({
    key: 'mqtt.default_pass',
    type: { ...secret, expected: 'a string', parse: (value) => new Secret(value) },
    default: new Secret('guest'),
    defaultText: 'guest',
    doc: 'Password of `mqtt.default_user`.',
  }),
  isCertificateLogin: scalar({
    key: 'mqtt.ssl_cert_login',
    type: boolean,
    default: false,
    doc: 'A client with a verified certificate needs no password. `ssl_cert_login_from` selects its user name.',
  }),
  clientIdFrom: scalar({
    key: 'mqtt.ssl_cert_client_id_from',
    type: oneOf('distinguished_name', 'subject_alternative_name'),
    default: null,
    doc: "The part of a client's certificate that its client id must equal. A client whose certificate lacks that part, or that has none, may use any id.",
  }),
  clientIdSanType: scalar({
    key: 'mqtt.ssl_cert_login_san_type',
    type: oneOf('dns', 'ip', 'email', 'uri', 'other_name'),
    default: 'dns' as const,
    doc: 'Type of the alternative name for `mqtt.ssl_cert_client_id_from`.',
  }),
  clientIdSanIndex: scalar({
    key: 'mqtt.ssl_cert_login_san_index',
    type: integer(0, 65535),
    default: 0,
    doc: 'Selects one of several alternative names of that type. The first one is 0.',
  }),
  connectionsMax: countLimit(
    'mqtt.max_connections',
    'Maximum number of MQTT clients on this node, including WebSockets.',
  ),
  vhost: scalar({
    key: 'mqtt.vhost',
    type: filledText,
    default: '/',
    doc: 'Vhost of a client, unless its user name (`vhost:user`), its certificate or the port selects another one.',
  }),
  isColonIgnored: scalar({
    key: 'mqtt.ignore_colons_in_username',
    type: boolean,
    default: false,
    doc: 'Whether a colon is an ordinary character of a user name, as in a MAC address. The name then selects no vhost.',
  }),
  exchange: clusterSettings.sessionExchange,
  durableQueueType: clusterSettings.sessionQueueType,
  sessionExpirySecondsMax: sessionExpiry(),
  prefetch: scalar({
    key: 'mqtt.prefetch',
    type: { ...integer(0, 65535), parse: (value) => integer(1, 65535).parse(value === '0' ? '65535' : value) },
    default: 10,
    doc: 'Maximum number of unacknowledged deliveries per client. 0 means 65535. An MQTT 5 client can lower it with Receive Maximum.',
  }),
  loginTimeoutMs: scalar({
    key: 'mqtt.login_timeout',
    type: timeLimit,
    default: 10_000,
    unit: 'milliseconds',
    doc: 'Time limit for a new connection to log in.',
  }),
  keepAliveSecondsMax: scalar({
    key: 'mqtt.max_keepalive',
    type: integer(1, 65535),
    default: null,
    doc: 'Longest keep-alive of MQTT 5 clients, in seconds. A client that asks for more, or for none, gets this value as Server Keep Alive. RabbitMQ has no such setting.',
  }),
  mailboxSoftLimit: scalar({
    key: 'mqtt.mailbox_soft_limit',
    type: integer(0, 2 ** 31 - 1),
    default: 200,
    doc: 'Number of QoS 0 messages that may wait for a client that does not read, before messages are dropped. With 0, none are dropped.',
  }),
  packetBytesMax: scalar({
    key: 'mqtt.max_packet_size_authenticated',
    type: integer(1, PACKET_BYTES_MAX),
    default: PACKET_BYTES_MAX,
    unit: 'bytes',
    doc: 'Largest packet after the login. `max_message_size` also applies.',
  }),
  packetBytesMaxBeforeLogin: scalar({
    key: 'mqtt.max_packet_size_unauthenticated',
    type: integer(1, PACKET_BYTES_MAX),
    default: 65_536,
    unit: 'bytes',
    doc: 'Largest CONNECT packet.',
  }),
  isStrict: scalar({
    key: 'mqtt.strict_packets',
    type: boolean,
    default: false,
    doc: 'Closes the connection after every packet that violates the specification, also if RabbitMQ accepts it. RabbitMQ has no such setting.',
  }),
  topicAliasMax: scalar({
    key: 'mqtt.topic_alias_maximum',
    type: integer(0, 65535),
    default: 16,
    doc: 'Maximum number of topic aliases of an MQTT 5 connection.',
  }),
  isSparkplug: scalar({
    key: 'mqtt.sparkplug',
    type: boolean,
    default: false,
    doc: 'Keeps the dot in Sparkplug topics: `spBv1.0/a` has the routing key `spBv1___0.a`.',
  }),
  isRetainedStored: scalar({
    key: 'mqtt.retained_message_store',
    type: { expected: 'the name of a store', parse: (name) => name !== 'rabbit_mqtt_retained_msg_store_noop' },
    default: true,
    defaultText: 'rabbit_mqtt_retained_msg_store_dets',
    doc: '`rabbit_mqtt_retained_msg_store_noop` keeps no retained messages. All other names select the built-in store.',
  }),
  retainedCountMax: scalar({
    key: 'mqtt.max_retained_messages',
    aliases: ['mqtt.retained_message_store.max_messages'],
    type: integer(1, 10_000_000),
    default: 200_000,
    doc: 'Maximum number of retained messages in a vhost.',
  }),
  retainedBytesMax: scalar({
    key: 'mqtt.max_retained_bytes',
    aliases: ['mqtt.retained_message_store.max_size_bytes'],
    type: byteSize,
    default: 128 * 1024 * 1024,
    defaultText: '128MiB',
    doc: 'Maximum total size of the retained messages in a vhost.',
  }),
};

export const mqttPorts = tcpPortSettings('mqtt', ...MQTT_PORTS);
export const webMqttPorts = webSocketSettings('web_mqtt', ...WEB_MQTT_PORTS);

export type MqttSettings = ValuesOf<typeof mqttSettings>;

function sessionExpiry(): Setting<number | null> {
  const setting = scalar({
    key: 'mqtt.max_session_expiry_interval_seconds',
    aliases: [SUBSCRIPTION_TTL],
    type: orInfinity(integer(0, 2 ** 32 - 1)),
    default: null,
    defaultText: 'no limit',
    unit: 'seconds',
    doc: `Longest time for which a session is kept without a connection. It also applies to the sessions that are offline already. \`${SUBSCRIPTION_TTL}\` sets it in milliseconds.`,
  });
  return {
    ...setting,
    resolve: (entries, problems) =>
      setting.resolve(
        entries.map((entry) => (entry.key === SUBSCRIPTION_TTL ? { ...entry, text: inSeconds(entry.text) } : entry)),
        problems,
      ),
  };
}

function inSeconds(ttl: string): string {
  if (ttl === 'undefined') return 'infinity';
  return /^\d+$/.test(ttl) ? String(Math.ceil(Number(ttl) / 1000)) : ttl;
}

export const settings: PluginSettings = {
  title: 'MQTT',
  declared: [mqttPorts, mqttSettings, webMqttPorts],
  classic: {
    rabbitmq_mqtt: {
      rules: {
        ...tcpPorts('mqtt'),
        ...values('mqtt.', 'allow_anonymous', 'default_user', 'default_pass', 'ssl_cert_login', 'login_timeout'),
        ...values('mqtt.', 'ssl_cert_client_id_from', 'ssl_cert_login_san_type', 'ssl_cert_login_san_index'),
        ...values('mqtt.', 'vhost', 'exchange', 'durable_queue_type', 'retained_message_store', 'sparkplug'),
        ...values('mqtt.', 'subscription_ttl', 'max_session_expiry_interval_seconds', 'prefetch', 'mailbox_soft_limit'),
        ...values('mqtt.', 'max_packet_size_authenticated', 'max_packet_size_unauthenticated', 'topic_alias_maximum'),
      },
      optionalRules: values('mqtt.', 'ignore_colons_in_username', 'max_connections'),
    },
    rabbitmq_web_mqtt: { rules: webSocketPorts('web_mqtt') },
  },
  ignored: [
    { reason: STORAGE_REASON, patterns: ['mqtt.retained_message_store_dets_sync_interval'] },
    ...ignoredProtocolKeys('mqtt'),
  ],
  tolerated: [...toleratedProtocolValues('mqtt'), [/^mqtt\.(vhost|exchange)$/, EMPTY]],
  rabbitmqKeys: `
mqtt.: allow_anonymous default_pass default_user durable_queue_type exchange login_timeout mailbox_soft_limit
mqtt.: max_packet_size_authenticated max_packet_size_unauthenticated max_session_expiry_interval_seconds prefetch
mqtt.: proxy_protocol retained_message_store retained_message_store_dets_sync_interval sparkplug ssl_cert_login
mqtt.: disconnect_on_unauthorized message_interceptors.* subscription_ttl tcp_listen_options topic_alias_maximum vhost
mqtt.listeners.: ssl tcp
mqtt.listeners.ssl.: *
mqtt.listeners.tcp.: *
mqtt.num_acceptors.: ssl tcp
mqtt.tcp_listen_options.: backlog buffer delay_send dontroute exit_on_close fd high_msgq_watermark high_watermark
mqtt.tcp_listen_options.: keepalive low_msgq_watermark low_watermark nodelay port priority recbuf send_timeout
mqtt.tcp_listen_options.: send_timeout_close sndbuf tos
mqtt.tcp_listen_options.linger.: on timeout
web_mqtt.: max_connections proxy_protocol use_file_handle_cache ws_path
web_mqtt.cowboy_opts.: idle_timeout max_empty_lines max_header_name_length max_header_value_length max_headers
web_mqtt.cowboy_opts.: max_keepalive max_request_line_length timeout
web_mqtt.num_acceptors.: ssl tcp
web_mqtt.ssl.: backlog cacertfile certfile client_renegotiation crl_check depth honor_cipher_order honor_ecc_order ip
web_mqtt.ssl.: keyfile listener password port reuse_sessions secure_renegotiate
web_mqtt.ssl.ciphers.: *
web_mqtt.ssl.versions.: *
web_mqtt.tcp.: backlog ip listener port
web_mqtt.ws_opts.: compress idle_timeout max_frame_size
`,
};
