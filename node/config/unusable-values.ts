/**
 * Values that RabbitMQ accepts and Warren can't use, such as a time-out of 0. They cause a warning instead of a mistake,
 * so that the node starts with the same file. Values that decide who may log in do not belong here.
 */
import { isSecretName } from './secret.ts';
import type { Entry, Problem, Setting } from './setting.ts';

const LIMIT = /^(-?\d+|infinity)$/;
const EMPTY = /^$/;
const ANY = /^/;

/** Pairs of a key and a form of value. If the setting refuses a value of this form, the value is ignored. */
const tolerated: readonly (readonly [key: RegExp, text: RegExp])[] = [
  [/^(collect_statistics_interval|connection_max|ssl_handshake_timeout|trust_store\.refresh_interval)$/, LIMIT],
  [/^(handshake_timeout|tcp_listen_options\.backlog|initial_frame_max)$/, LIMIT],
  [/^consumer_timeout$/, /^(\d+|infinity|false)$/],
  [/^warren\.use_long_name$/, /./],
  [/^auth_(cache|http|ldap|oauth2)\..*(timeout|cache_ttl|pool_size|depth)$/, LIMIT],
  [/^(management|prometheus)\..*(timeout|max_keepalive|backlog|max_age)$/, LIMIT],
  [/^(web_)?(mqtt|stomp)\.(.*(timeout|backlog|max_\w+|_ttl|_limit|_maximum)|prefetch)$/, LIMIT],
  [/^management\.sample_retention_policies\.(global|basic|detailed)\./, LIMIT],
  [/^(ssl_options|management|prometheus|web_mqtt|web_stomp)\.(.+\.)?versions\./, /^sslv3$/],
  [/^(ssl_options|management|prometheus|web_mqtt|web_stomp)\.(.+\.)?(password$|ciphers\.)/, EMPTY],
  [/^(prometheus\.path|event_exchange\.vhost|mqtt\.(vhost|exchange)|web_mqtt\.ws_path)$/, EMPTY],
  [/^(stomp\.default_(vhost|topic_exchange)|web_stomp\.ws_path)$/, EMPTY],
  [/^event_exchange\.protocol$/, /^amqp_1_0$/],
  [/^cluster_formation\.k8s\.address_type$/, /^ip$/],
  [/^(cluster_formation\.k8s\.\w+_path|definitions\.(https\.url|import_backend|tls\.password))$/, EMPTY],
  [/^definitions\.(hashing\.algorithm|skip_if_unchanged)$/, ANY],
  [/^default_queue_type$/, ANY],
  [/^log\.(dir|file|connection|channel|queue|mirroring|ra)(\.|$)/, ANY],
  [/^log\.(default\.rotation\.|console\.(formatter\.|stdio|use_colors))/, ANY],
];

/** Returns the entries that the settings should get, and adds a warning for each unusable value. */
export function usableEntries(
  entries: readonly Entry[],
  settings: readonly Setting<unknown>[],
  warnings: string[],
): Entry[] {
  const usable: Entry[] = [];
  for (const entry of entries) {
    const { origin, key, text } = entry;
    const problem = toleratedProblem(entry, settings);
    if (problem === null) usable.push(entry);
    else warnings.push(`${origin}: ${problem.text}; it has no effect`);
    // An encrypted value stays a mistake. If it were ignored, the default password would apply.
    if (isSecretName(key) && /^(encrypted:|\{encrypted,)/.test(text)) {
      warnings.push(
        `${origin}: ${key} looks encrypted, but Warren does not decrypt values and uses it as it is written`,
      );
    }
  }
  return usable;
}

function toleratedProblem(entry: Entry, settings: readonly Setting<unknown>[]): Problem | null {
  if (entry.key.includes('.crl_sources.')) return null; // these keys are valid only together
  if (!entry.isOptional && !tolerated.some(([key, text]) => key.test(entry.key) && text.test(entry.text))) return null;
  const problems: Problem[] = [];
  settings.find((setting) => setting.matches(entry.key))?.resolve([entry], problems);
  return problems[0] ?? null;
}
