/**
 * Commands of RabbitMQ that are about Erlang or about a feature that Warren lacks, each with advice on what to use
 * instead.
 */

export const unavailableCommands: readonly (readonly [names: readonly string[], advice: string])[] = [
  [['eval_file', 'exec', 'remote_shell'], 'Warren runs no Erlang code; use the other commands or the HTTP API'],
  [['erlang_version'], "Warren runs on Node.js; 'status' shows its version"],
  [
    ['erlang_cookie_hash', 'erlang_cookie_sources'],
    "Warren has no Erlang distribution; 'ping' says whether the cookie is missing or wrong",
  ],
  [
    ['maybe_stuck', 'observer', 'runtime_thread_stats'],
    "Warren has no Erlang processes; use 'explain cluster' or the Prometheus metrics",
  ],
  [['schema_info'], "Warren has no Mnesia tables; use 'metadata_store_status'"],
  [['force_standalone_khepri_boot'], "Warren has no Khepri database; use 'force_boot'"],
  [
    ['encode', 'decode', 'encrypt_conf_value', 'decrypt_conf_value', 'list_ciphers', 'list_hashes'],
    'Warren does not decrypt Erlang terms; keep secrets in a configuration file that only the node can read',
  ],
  [
    ['consistent_hash_exchange_ring_state'],
    'the ring follows from the bindings; use export_definitions, which lists them in its order',
  ],
  [['force_checkpoint'], 'queues have no checkpoints; the space of settled messages is reclaimed continuously'],
  [['message_size_stats'], 'the sizes are a Prometheus metric; read the histogram rabbitmq_message_size_bytes'],
  [['coordinator_status'], "the metadata log coordinates the streams; use 'metadata_store_status' and 'stream_status'"],
  [['set_stream_retention_policy'], "policies set the retention; use 'set_policy' with max-age or max-length-bytes"],
];

/** Returns the line to print, or null if `name` is not one of these commands. */
export function whyUnavailable(name: string): string | null {
  const advice = unavailableCommands.find(([names]) => names.includes(name))?.[1];
  return advice === undefined ? null : `Error: ${name} is not available. ${advice}.`;
}
