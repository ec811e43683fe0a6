/** Finds the RABBITMQ_* variables that have no effect, and says what to use instead. Never prints their values. */
import { settings } from '../config.ts';
import { nearest } from '../did-you-mean.ts';
import type { Environment } from '../setting.ts';
import { erlangArgumentVariables } from './erlang-arguments.ts';
import { keyBySecretFileVariable } from './secret-files.ts';

/** Variables that have an effect although no setting declares them. */
const otherVariables = [
  'RABBITMQ_ADVANCED_CONFIG_FILE',
  'RABBITMQ_CONF_ENV_FILE',
  'RABBITMQ_CONFIG_FILE',
  'RABBITMQ_CONFIG_FILES',
  'RABBITMQ_ENABLED_PLUGINS_FILE',
  'RABBITMQ_NODE_IP_ADDRESS',
  ...erlangArgumentVariables,
  ...Object.keys(keyBySecretFileVariable),
];

/** The patterns apply to the name without its prefix. */
const advice: readonly (readonly [name: RegExp, text: string])[] = [
  [/^(MNESIA_(BASE|DIR)|(DATA|QUORUM|STREAM)_DIR)$/, 'set the data directory with --data-dir or warren.data_dir'],
  [/^USER(NAME)?$/, 'set RABBITMQ_DEFAULT_USER'],
  [/^PASS(WORD)?$/, 'set RABBITMQ_DEFAULT_PASS'],
  [/^VHOST$/, 'set RABBITMQ_DEFAULT_VHOST'],
  [/COOKIE/, 'set RABBITMQ_ERLANG_COOKIE or warren.cookie_file'],
  [/^SSL_/, 'set ssl_options.* in rabbitmq.conf'],
  [/^MANAGEMENT_SSL_/, 'set management.ssl.* in rabbitmq.conf'],
  [/PLUGINS/, 'put plugins into RABBITMQ_PLUGINS_DIR, and enable them with rabbitmq-plugins'],
  [/ERL_|^(IO_THREAD|SCHEDULER|DISTRIBUTION|MAX_NUMBER_OF)_/, 'Warren does not use the Erlang runtime'],
];

/** @param applied variables that have an effect in this configuration only */
export function unusedVariableWarnings(environment: Environment, applied: readonly string[]): readonly string[] {
  const declared = Object.values(settings).flatMap((setting) => setting.environment ?? []);
  const used = [...otherVariables, ...declared, ...applied];
  return Object.entries(environment)
    .filter(([name, value]) => name.startsWith('RABBITMQ_') && value && !isServiceLink(name, value))
    .filter(([name]) => !used.includes(name))
    .map(([name]) => `${name} has no effect: ${adviceFor(name, used)}`)
    .sort();
}

/** Kubernetes sets these variables in every pod, for each service whose name begins with `rabbitmq`. */
function isServiceLink(name: string, value: string): boolean {
  return /_SERVICE_(HOST$|PORT)|_PORT_\d+_(TCP|UDP|SCTP)/.test(name) || /^(tcp|udp|sctp):\/\//.test(value);
}

function adviceFor(variable: string, used: readonly string[]): string {
  const withoutPrefix = (name: string): string => name.replace(/^RABBITMQ_/, '');
  const text = advice.find(([name]) => name.test(withoutPrefix(variable)))?.[1];
  if (text !== undefined) return text;
  const similar = nearest(
    withoutPrefix(variable),
    used.filter((name) => name.startsWith('RABBITMQ_')).map(withoutPrefix),
  );
  return similar === null ? 'Warren does not read this variable' : `did you mean RABBITMQ_${similar}?`;
}
