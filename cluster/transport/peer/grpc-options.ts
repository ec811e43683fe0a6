/**
 * The options of grpc-js for both ends of a link, with their reasons.
 *
 * Source: measurements with bench/links.mjs.
 */
import { STREAM_MESSAGE_BYTES_MAX } from './outbox.ts';
import { WINDOW_BYTES } from './stream.ts';

export const commonOptions = {
  // Larger frames are sent in parts. So an unauthenticated connection can't make this node buffer more than this.
  'grpc.max_receive_message_length': STREAM_MESSAGE_BYTES_MAX,
  'grpc.max_send_message_length': -1,
} as const;

/**
 * gRPC's keepalive only cleans up connections of links that have ended. `LinkHealth` detects silence earlier. The
 * time-out is as long as that of a handshake, because gRPC would mistake a pause of this process for silence of the peer.
 */
export function keepaliveOptions(handshakeMs: number) {
  return {
    'grpc.keepalive_time_ms': 5000,
    'grpc.keepalive_timeout_ms': Math.max(5000, handshakeMs),
    'grpc.keepalive_permit_without_calls': 1,
  } as const;
}

export const listenerOptions = {
  ...commonOptions,
  // A connection carries one stream.
  'grpc.max_concurrent_streams': 1,
  // In MiB: memory of nghttp2 for one connection.
  'grpc-node.max_session_memory': 4,
  'grpc.max_connection_idle_ms': 60_000,
} as const;

export const dialerOptions = {
  ...commonOptions,
  // The server of grpc-js has no such option, so `PeerServer.admit` sets its window.
  'grpc-node.flow_control_window': WINDOW_BYTES,
  // The two streams need two connections. Otherwise they would share one, and control would wait for bulk.
  'grpc.use_local_subchannel_pool': 1,
  'grpc.enable_http_proxy': 0,
  'grpc.enable_retries': 0,
  'grpc.service_config_disable_resolution': 1,
} as const;
