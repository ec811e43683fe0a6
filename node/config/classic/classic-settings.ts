/**
 * Translates the classic names of clustering, logging, definitions, defaults and statistics into
 * keys of rabbitmq.conf. Their forms differ between versions of RabbitMQ, so an unusable one is only a warning.
 *
 * Source: the mappings in the schema files of RabbitMQ 3.13.
 */
import { group, list, named, type Rule, type Rules, value, values } from './classic-rules.ts';
import { scalarText } from './classic-terms.ts';
import type { ErlangTerm } from './erlang-terms.ts';

export function optionalRabbitRules(): Rules {
  return {
    ...clusterRules(),
    ...logRules(),
    ...defaultRules(),
    ...values('', 'collect_statistics_interval', 'cluster_exchange_limit', 'cluster_queue_limit'),
    classic_queues_enabled: value('queue_types.classic.enabled'),
    quorum_queues_enabled: value('queue_types.quorum.enabled'),
    quorum_relaxed_checks_on_redeclaration: value('quorum_queue.property_equivalence.relaxed_checks_on_redeclaration'),
    stream_queues_enabled: value('queue_types.stream.enabled'),
    local_random_exchange_enabled: value('exchange_types.local_random.enabled'),
    definitions: tree('definitions', {
      local_path: value('definitions.local.path'),
      url: value('definitions.https.url'),
      hashing_algorithm: value('definitions.hashing.algorithm'),
      ssl_options: tree('definitions.tls'),
    }),
    incoming_message_interceptors: named((name) => value(`message_interceptors.incoming.${name}.overwrite`)),
  };
}

/** Returns a rule that turns nested names into dotted keys, and numbers the items of other lists. */
export function tree(key: string, exceptions: Rules = {}): Rule {
  return (term, path, output) => {
    if (term.type !== 'list') value(key)(term, path, output);
    else if (term.items.every((item) => item.type !== 'tuple')) list(key)(term, path, output);
    else
      named((name) => (Object.hasOwn(exceptions, name) ? exceptions[name]! : tree(`${key}.${name}`)))(
        term,
        path,
        output,
      );
  };
}

function clusterRules(): Rules {
  return {
    // `{[Node], disc}`, or only the list
    cluster_nodes: (term, path, output) => {
      const [nodes = term, kind] = term.type === 'tuple' ? term.items : [];
      list('cluster_formation.classic_config.nodes')(nodes, path, output);
      if (kind !== undefined && scalarText(kind) === 'ram') output.add('cluster_formation.node_type', 'ram', kind);
    },
    cluster_formation: tree('cluster_formation', {
      peer_discovery_dns: tree('cluster_formation.dns'),
      peer_discovery_k8s: named((name) =>
        tree(`cluster_formation.k8s.${name === 'ssl_options' ? 'tls' : name.replace(/^k8s_/, '')}`),
      ),
    }),
  };
}

function logRules(): Rules {
  const sink = (key: string): Rule => tree(key, { enabled: value(key), formatter: formatter(key) });
  const category = (name: string): Rule =>
    tree(`log.${name}`, {
      rotate_on_date: value(`log.${name}.rotation.date`),
      compress_on_rotate: value(`log.${name}.rotation.compress`),
      max_no_bytes: value(`log.${name}.rotation.size`),
      max_no_files: value(`log.${name}.rotation.count`),
    });
  return {
    log_root: value('log.dir'),
    log_levels: named((name) => value(`log.${name}.level`)),
    log: group({
      console: sink('log.console'),
      exchange: sink('log.exchange'),
      file: tree('log.file', {
        ...values('log.file.rotation.', 'date', 'size', 'count', 'compress'),
        file: value('log.file'),
        formatter: formatter('log.file'),
      }),
      categories: named(category),
    }),
  };
}

/** Returns the rule for a log formatter: `{rabbit_logger_json_fmt, #{single_line => true}}` */
function formatter(sink: string): Rule {
  const format = value(`${sink}.formatter`, (term) => {
    const module = scalarText(term);
    if (module === 'rabbit_logger_json_fmt') return 'json';
    return module === 'rabbit_logger_text_fmt' ? 'plaintext' : null;
  });
  const layout = group({
    ...values(`${sink}.formatter.`, 'single_line', 'level_format'),
    ...values(`${sink}.`, 'use_colors'),
  });
  return (term, path, output) => {
    const [module = term, options] = term.type === 'tuple' ? term.items : [];
    format(module, path, output);
    if (options !== undefined) layout(options, path, output);
  };
}

function defaultRules(): Rules {
  const objects = (prefix: string): Rule =>
    named((id) =>
      named((name) => {
        const field = name.replaceAll('-', '_').replace(/^(ha_|queue_version)/, 'classic_queues.$1');
        return value(`${prefix}.${id}.${field}`, commaSeparated);
      }),
    );
  return {
    default_queue_type: value('default_queue_type'),
    // `{IsGlobal, Count}`
    default_consumer_prefetch: (term, path, output) => {
      const [isGlobal = term, count = term] = term.type === 'tuple' ? term.items : [];
      value('warren.default_consumer_prefetch')(count, path, output);
      if (scalarText(isGlobal) === 'true') output.ignore(`the limit for the whole channel in ${path}`, term);
    },
    default_users: objects('default_users'),
    default_policies: group({ operator: objects('default_policies.operator') }),
    default_limits: group({ vhosts: objects('default_limits.vhosts') }),
  };
}

function commaSeparated(term: ErlangTerm): string | null {
  const texts = (term.type === 'list' ? term.items : [term]).map(scalarText);
  return texts.includes(null) ? null : texts.join(',');
}

export function statisticsRules(): Rules {
  return {
    rates_mode: value('management.rates_mode'),
    sample_retention_policies: tree('management.sample_retention_policies'),
  };
}
