/** The classic names of TLS, proxy and HTTP listener settings. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseClassicConfig, resolveConfig } from '../support/config.ts';

test('classic names become keys of rabbitmq.conf that have an effect', () => {
  for (const [application, terms, ...expected] of [
    ['rabbit', '{ssl_listeners, [5671, {"::1", 5673}]}', 'listeners.ssl.1=5671', 'listeners.ssl.2=[::1]:5673'],
    [
      'rabbit',
      "{ssl_options, [{verify, verify_peer}, {versions, ['tlsv1.3']}]}",
      'ssl_options.verify=verify_peer',
      'ssl_options.versions.1=tlsv1.3',
    ],
    ['rabbit', '{ssl_options, [{sni_hosts, [{"a.b", [{certfile, "c"}]}]}]}', 'ssl_options.sni_hosts.a.b.certfile=c'],
    [
      'rabbit',
      "{auth_mechanisms, ['EXTERNAL']}, {proxy_protocol, true}",
      'auth_mechanisms.1=EXTERNAL',
      'proxy_protocol=true',
    ],
    [
      'rabbitmq_management',
      '{listener, [{ssl, true}, {ssl_opts, [{keyfile, "k"}]}]}',
      'management.listener.ssl=true',
      'management.listener.ssl_opts.keyfile=k',
    ],
    ['rabbitmq_management', '{tcp_config, [{ip, {127,0,0,1}}]}', 'management.tcp.ip=127.0.0.1'],
    ['rabbitmq_management', '{ssl_config, [{cowboy_opts, [{compress, false}]}]}', 'management.ssl.compress=false'],
    ['rabbitmq_management', '{ssl_config, [{backlog, 64}]}', 'management.ssl.backlog=64'],
    ['rabbitmq_prometheus', '{ssl_config, [{backlog, 64}]}', 'prometheus.ssl.backlog=64'],
    ['rabbitmq_management', '{cors_allow_origins, ["*"]}', 'management.cors.allow_origins.1=*'],
    [
      'rabbitmq_management',
      '{restrictions, [{operator_policy_changes, [{disabled, true}]}]}',
      'management.restrictions.operator_policy_changes.disabled=true',
    ],
    ['rabbitmq_prometheus', '{ssl_config, [{ssl_opts, [{certfile, "c"}]}]}', 'prometheus.ssl.certfile=c'],
    ['rabbitmq_trust_store', '{refresh_interval, {seconds, 5}}', 'trust_store.refresh_interval=5'],
  ]) {
    const { entries, problems, warnings } = parseClassicConfig(`[{${application}, [${terms}]}].`, 'f');
    assert.deepEqual(
      entries.map(({ key, text }) => `${key}=${text}`),
      expected,
    );
    assert.deepEqual(resolveConfig(entries, problems, warnings).warnings, []);
  }
});

test('an option without a translation causes a warning with its name', () => {
  const text =
    '[{rabbit, [{ssl_options, [{constructor, 1}]}]}, {rabbitmq_prometheus, [{tcp_config, []}, {other, 1}]}].';
  assert.deepEqual(parseClassicConfig(text, 'f').warnings, [
    'f:1: rabbit.ssl_options.constructor has no effect here',
    'f:1: rabbitmq_prometheus.other has no effect here',
  ]);
});
