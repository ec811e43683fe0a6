/** Declares the settings of the stream protocol. The names are those of RabbitMQ 4.2. */
import { tcpPorts } from '../../config/classic/classic-listeners.ts';
import { values } from '../../config/classic/classic-rules.ts';
import { ERLANG_REASON } from '../../config/known-keys.ts';
import type { PluginSettings } from '../../config/plugin-settings.ts';
import { scalar, type ValuesOf } from '../../config/setting.ts';
import { countLimit } from '../../config/settings/limits.ts';
import { tcpPortSettings, timeLimit } from '../../config/settings/ports.ts';
import { EMPTY, keysOf, LIMIT } from '../../config/unusable-values.ts';
import { filledText, integer } from '../../config/values.ts';

export const streamSettings = {
  advertisedHost: scalar({
    key: 'stream.advertised_host',
    type: filledText,
    default: null,
    defaultText: 'the name or address to which the client connected',
    doc: 'Host to which clients [open further connections](../protocols/stream.md#load-balancers-docker-and-kubernetes).',
  }),
  advertisedPort: scalar({
    key: 'stream.advertised_port',
    type: integer(1, 65_535),
    default: null,
    defaultText: 'the port to which the client connected',
    doc: 'Port to which clients without TLS open further connections.',
  }),
  advertisedTlsHost: scalar({
    key: 'stream.advertised_tls_host',
    type: filledText,
    default: null,
    defaultText: '`stream.advertised_host`',
    doc: 'Host to which clients with TLS open further connections.',
  }),
  advertisedTlsPort: scalar({
    key: 'stream.advertised_tls_port',
    type: integer(1, 65_535),
    default: null,
    defaultText: 'the port to which the client connected',
    doc: 'Port to which clients with TLS open further connections.',
  }),
  frameMax: scalar({
    key: 'stream.frame_max',
    type: integer(0, 2 ** 30),
    default: 1024 * 1024,
    unit: 'bytes',
    doc: 'Frame size that is proposed to clients; 0 for no limit.',
  }),
  loginBytesMax: scalar({
    key: 'stream.initial_frame_max',
    type: integer(1, 2 ** 30),
    default: 64 * 1024,
    unit: 'bytes',
    doc: 'Largest frame before the login. The default has room for a token.',
  }),
  connectionsMax: countLimit(
    'stream.max_connections',
    'Maximum number of clients of the stream protocol on this node.',
  ),
  partitionsMax: countLimit(
    'stream.max_super_stream_partitions',
    'Maximum number of partitions of a new super stream. More than 1000 are never allowed.',
  ),
  subEntryBytesMax: countLimit(
    'stream.max_uncompressed_sub_entry_batch_size',
    'Largest uncompressed size, in bytes, that a published sub-entry may announce.',
  ),
  heartbeatSeconds: scalar({
    key: 'stream.heartbeat',
    type: integer(0, 86_400),
    default: 60,
    unit: 'seconds',
    doc: 'Heartbeat interval that is proposed to clients; 0 for none.',
  }),
  unconfirmedMax: scalar({
    key: 'stream.initial_credits',
    type: integer(1, 200_000),
    default: 50_000,
    doc: 'Number of unconfirmed messages at which the node stops reading from a connection.',
  }),
  unblockingCredits: scalar({
    key: 'stream.credits_required_for_unblocking',
    type: integer(1, 200_000),
    default: 12_500,
    doc: 'The node reads from the connection again when it has room for this number of messages.',
  }),
  requestTimeoutMs: scalar({
    key: 'stream.request_timeout',
    type: timeLimit,
    default: 30_000,
    unit: 'milliseconds',
    doc: 'Time limit for a single active consumer to answer ConsumerUpdate. Its connection is then closed.',
  }),
};

export const streamPorts = tcpPortSettings('stream', 5552, 5551);

export type StreamSettings = ValuesOf<typeof streamSettings>;

const rules = {
  ...tcpPorts('stream'),
  ...values('stream.', 'advertised_host', 'advertised_port', 'advertised_tls_host', 'advertised_tls_port'),
  ...values('stream.', 'frame_max', 'heartbeat', 'initial_credits', 'credits_required_for_unblocking'),
  ...values('stream.', 'request_timeout', 'initial_frame_max', 'max_connections', 'max_super_stream_partitions'),
  ...values('stream.', 'max_uncompressed_sub_entry_batch_size'),
};

export const settings: PluginSettings = {
  title: 'Stream protocol',
  declared: [streamPorts, streamSettings],
  classic: { rabbitmq_stream: { rules } },
  ignored: [
    { reason: ERLANG_REASON, patterns: ['stream.num_acceptors.*', 'stream.tcp_listen_options.**'] },
    { reason: 'a client logs in with its certificate by the mechanism EXTERNAL', patterns: ['stream.ssl_cert_login'] },
    { reason: 'streams are replicated over the links between the nodes', patterns: ['stream.replication.**'] },
    {
      reason: 'the stream protocol has no such setting here; docs/reference/configuration.md lists those that it has',
      patterns: ['stream.**'],
    },
  ],
  tolerated: [
    [keysOf('stream', /(backlog|credits|_unblocking|frame_max|heartbeat|^max_\w+)$/), LIMIT],
    [keysOf('stream', /_host$/), EMPTY],
  ],
  rabbitmqKeys: `
stream.: advertised_host advertised_port advertised_tls_host advertised_tls_port credits_required_for_unblocking
stream.: data_dir frame_max heartbeat initial_credits read_ahead read_ahead_limit ssl_cert_login tcp_listen_options
stream.listeners.: ssl tcp
stream.listeners.ssl.: *
stream.listeners.tcp.: *
stream.num_acceptors.: ssl tcp
stream.replication.port_range.: max min
stream.tcp_listen_options.: backlog buffer delay_send dontroute exit_on_close fd high_msgq_watermark high_watermark
stream.tcp_listen_options.: keepalive low_msgq_watermark low_watermark nodelay port priority recbuf send_timeout
stream.tcp_listen_options.: send_timeout_close sndbuf tos
stream.tcp_listen_options.linger.: on timeout
`,
};
