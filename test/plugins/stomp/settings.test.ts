/** The settings of STOMP, in both formats, and the ports that follow from them. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { keysSet } from '../../../node/config/config.ts';
import { portsOf } from '../../../node/plugins/stomp/plugin.ts';
import { stompPorts, stompSettings, webStompPorts } from '../../../node/plugins/stomp/settings.ts';
import { catalogue, classic, configOf, portsText } from '../../config/plugin-settings.ts';

/** Each row has a key, a value that is not the default, and the same setting in the classic format. */
const STOMP = [
  ['listeners.tcp.1', '127.0.0.1:1', '{tcp_listeners, [{"127.0.0.1", 1}]}'],
  ['listeners.ssl.1', '2', '{ssl_listeners, [2]}'],
  ['tcp_listen_options.backlog', '3', '{tcp_listen_options, [binary, {backlog, 3}]}'],
  ['tcp_listen_options.keepalive', 'true', '{tcp_listen_options, [{keepalive, true}]}'],
  ['tcp_listen_options.nodelay', 'false', '{tcp_listen_options, [{nodelay, false}]}'],
  ['proxy_protocol', 'true', '{proxy_protocol, true}'],
  ['default_user', 'a', '{default_user, [{login, "a"}]}'],
  ['default_pass', 'b', '{default_user, [{passcode, <<"b">>}]}'],
  ['default_vhost', 'v', '{default_vhost, <<"v">>}'],
  ['default_topic_exchange', 'x', '{default_topic_exchange, <<"x">>}'],
  ['default_nack_requeue', 'false', '{default_nack_requeue, false}'],
  ['ssl_cert_login', 'true', '{ssl_cert_login, true}'],
  ['implicit_connect', 'true', '{implicit_connect, true}'],
  ['hide_server_info', 'true', '{hide_server_info, true}'],
  ['trailing_lf', 'false', '{trailing_lf, false}'],
  ['login_timeout', '4', '{login_timeout, 4}'],
  ['max_frame_size', '5', '{max_frame_size, 5}'],
  ['max_frame_size_unauthenticated', '6', '{max_frame_size_unauthenticated, 6}'],
] as const;

const WEB_STOMP = [
  ['port', '1', '{port, 1}'],
  ['tcp.port', '1', '{tcp_config, [{port, 1}]}'],
  ['tcp.ip', '127.0.0.1', '{tcp_config, [{ip, {127,0,0,1}}]}'],
  ['tcp.backlog', '2', '{tcp_config, [{backlog, 2}]}'],
  ['tcp.listener', 'none', '{tcp_config, []}'],
  ['ssl.port', '3', '{ssl_config, [{port, 3}]}'],
  ['ssl.ip', '::1', '{ssl_config, [{ip, "::1"}]}'],
  ['ssl.backlog', '4', '{ssl_config, [{backlog, 4}]}'],
  ['ssl.certfile', 'c', '{ssl_config, [{certfile, "c"}]}'],
  ['ssl.keyfile', 'k', '{ssl_config, [{keyfile, "k"}]}'],
  ['ssl.cacertfile', 'a', '{ssl_config, [{cacertfile, "a"}]}'],
  ['proxy_protocol', 'true', '{proxy_protocol, true}'],
  ['ws_path', '/stomp', '{ws_path, "/stomp"}'],
  ['ws_frame', 'binary', '{ws_frame, binary}'],
  ['use_http_auth', 'true', '{use_http_auth, true}'],
  ['allow_origins.1', '*', '{allow_origins, ["*"]}'],
  ['hsts.policy', 'max-age', '{strict_transport_security, "max-age"}'],
  ['max_connections', '5', '{max_connections, 5}'],
  ['cowboy_opts.idle_timeout', '6', '{cowboy_opts, [{idle_timeout, 6}]}'],
  ['cowboy_opts.timeout', '6', '{cowboy_opts, [{timeout, 6}]}'],
  ['ws_opts.idle_timeout', '7', '{cowboy_ws_opts, [{idle_timeout, 7}]}'],
  ['ws_opts.max_frame_size', '8', '{cowboy_ws_opts, [{max_frame_size, 8}]}'],
] as const;

function effectOf({ read, warnings }: ReturnType<typeof configOf>): unknown {
  assert.deepEqual(warnings, []);
  const settings = read(stompSettings);
  return [settings, settings.defaultPass.expose(), read(stompPorts), read(webStompPorts)];
}

for (const [application, prefix, rows] of [
  ['rabbitmq_stomp', 'stomp', STOMP],
  ['rabbit_stomp', 'stomp', STOMP],
  ['rabbitmq_web_stomp', 'web_stomp', WEB_STOMP],
] as const) {
  test(`each key of ${prefix} has an effect, enables the plugin, and has a classic name in ${application}`, () => {
    for (const [key, value, term] of rows) {
      const [config, classicConfig] = [
        configOf(`${prefix}.${key}=${value}`),
        classic(`[{${application}, [${term}]}].`),
      ];
      assert.notDeepEqual(effectOf(config), effectOf(configOf()), key);
      assert.deepEqual(effectOf(classicConfig), effectOf(config), key);
      for (const keys of [config, classicConfig].map(keysSet))
        assert.deepEqual(catalogue.ofSettings(keys), [`rabbitmq_${prefix}`], key);
    }
  });
}

test('the settings determine the ports', () => {
  for (const [config, expected] of [
    [configOf(), 'stomp *:61613, http/web-stomp *:15674'],
    [
      configOf('stomp.listeners.tcp=none', 'web_stomp.ssl.certfile=c'),
      'http/web-stomp *:15674, https/web-stomp *:15673',
    ],
    [configOf('stomp.listeners.ssl.1=a:61614', 'web_stomp.tcp.listener=none'), 'stomp *:61613, stomp/ssl a:61614'],
    [
      configOf('web_stomp.port=1', 'web_stomp.ssl.listener=a:2'),
      'stomp *:61613, http/web-stomp *:1, https/web-stomp a:2',
    ],
    [classic('[{rabbit_stomp, [{tcp_listeners, []}]}, {rabbitmq_web_stomp, [{tcp_config, []}]}].'), ''],
  ] as const) {
    assert.equal(portsText(portsOf(config)), expected);
  }
});

test('keys and limits without effect cause a warning, but an invalid access rule is a mistake', () => {
  for (const line of [
    'stomp.num_acceptors.tcp=5',
    'stomp.tcp_listen_options.sndbuf=1024',
    'stomp.login_timeout=0',
    'web_stomp.num_acceptors.ssl=5',
    'web_stomp.use_file_handle_cache=false',
    'web_stomp.cowboy_opts.max_keepalive=10',
    'web_stomp.ws_opts.compress=true',
  ]) {
    assert.match(configOf(line).warnings.join(), /has no effect/, line);
  }
  assert.throws(() => configOf('web_stomp.use_http_auth=sometimes'), /expected true or false/);
});

test('the plugin of an example page enables its own protocol only', () => {
  for (const name of ['mqtt', 'stomp']) {
    const plugin = `rabbitmq_web_${name}_examples`;
    assert.deepEqual(catalogue.effective([plugin]), [`rabbitmq_${name}`, `rabbitmq_web_${name}`, plugin]);
  }
});
