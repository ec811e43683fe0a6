/**
 * Turns the variables RABBITMQ_SSL_* into settings. They add ports with TLS for AMQP and the HTTP API.
 *
 * Source: RabbitMQ's image up to 3.8. The method `withSSL` of Testcontainers for Java sets them.
 */
import { existsSync } from 'node:fs';
import { type Entry, type Environment, Layer } from '../setting.ts';

const FILE_KEYS = ['cacertfile', 'certfile', 'keyfile'];
const CHECK_KEYS = ['verify', 'fail_if_no_peer_cert', 'depth'];
const TLS_KEY = /^(listeners\.ssl|ssl_options|management\.(ssl|listener\.ssl))/;
const CERTIFICATE_VARIABLE = 'RABBITMQ_SSL_CERTFILE';

/**
 * Returns no entries if `others` configure TLS, because a mixture could change which clients are accepted. Nor does it if
 * a file is missing, so that outdated variables do not prevent a start. The entries count as the first file, so all other
 * sources override them.
 */
export function entriesOfTlsVariables(environment: Environment, others: readonly Entry[]): readonly Entry[] {
  if (!environment[CERTIFICATE_VARIABLE] || others.some(({ key }) => TLS_KEY.test(key))) return [];
  const given = (prefix: string, names: readonly string[]): readonly Entry[] =>
    names.flatMap((name) => {
      const origin = `RABBITMQ_SSL_${name.toUpperCase()}`;
      const text = environment[origin];
      return text ? [{ key: `${prefix}.${name}`, text, layer: Layer.file, origin }] : [];
    });
  if (!given('ssl_options', FILE_KEYS).every(({ text }) => existsSync(text))) return [];
  const verify = environment['RABBITMQ_SSL_VERIFY'] || 'verify_peer';
  const defaults = Object.entries({
    'listeners.ssl.default': '5671',
    'ssl_options.verify': verify,
    'ssl_options.fail_if_no_peer_cert': String(verify === 'verify_peer'),
    'management.ssl.port': '15671',
    'management.tcp.port': '15672', // stays open for rabbitmqadmin
  }).map(([key, text]) => ({ key, text, layer: Layer.file, origin: CERTIFICATE_VARIABLE }));
  const chosen = [...given('ssl_options', [...FILE_KEYS, ...CHECK_KEYS]), ...given('management.ssl', FILE_KEYS)];
  return [...defaults.filter(({ key }) => !chosen.some((entry) => entry.key === key)), ...chosen];
}
