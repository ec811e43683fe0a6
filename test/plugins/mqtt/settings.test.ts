/** The settings of MQTT, in both formats, and the ports that follow from them. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { keysSet } from '../../../node/config/config.ts';
import { grantedExpiry, termsOf } from '../../../node/plugins/mqtt/connection/terms.ts';
import { portsOf } from '../../../node/plugins/mqtt/plugin.ts';
import { mqttPorts, mqttSettings } from '../../../node/plugins/mqtt/settings.ts';
import type { Connect } from '../../../proto/mqtt/packets.ts';
import { catalogue, classic, configOf, portsText } from '../../config/plugin-settings.ts';

test('a classic file is read without warnings and asks for the plugin', () => {
  const config = classic(`[{rabbit, [{tcp_listeners, [5672]}]}, {rabbitmq_mqtt, [
    {default_user, <<"guest">>}, {default_pass, <<"guest">>}, {allow_anonymous, true}, {vhost, <<"/">>},
    {exchange, <<"webos.topic">>}, {subscription_ttl, 1800000}, {prefetch, 10}, {ssl_listeners, []},
    {tcp_listeners, [1883]},
    {tcp_listen_options, [binary, {packet, raw}, {reuseaddr, true}, {backlog, 128}, {nodelay, true}]}]}].`);
  const defaults = configOf().read(mqttSettings);
  assert.deepEqual(config.read(mqttSettings), { ...defaults, exchange: 'webos.topic', sessionExpirySecondsMax: 1800 });
  assert.deepEqual(
    [config.read(mqttPorts).backlog, config.warnings, catalogue.ofSettings(keysSet(config))],
    [128, [], ['rabbitmq_mqtt']],
  );
});

test('the settings determine the ports', () => {
  for (const [config, expected] of [
    [configOf(), 'mqtt *:1883, http/web-mqtt *:15675'],
    [configOf('mqtt.listeners.tcp=none', 'web_mqtt.ssl.certfile=c'), 'http/web-mqtt *:15675, https/web-mqtt *:15676'],
    [configOf('mqtt.listeners.ssl.1=a:8883', 'web_mqtt.tcp.listener=none'), 'mqtt *:1883, mqtt/ssl a:8883'],
    [classic('[{rabbitmq_mqtt, [{tcp_listeners, []}]}, {rabbitmq_web_mqtt, [{tcp_config, []}]}].'), ''],
    [
      classic('[{rabbitmq_web_mqtt, [{tcp_config, [{ip, {127,0,0,1}}, {port, 1}]}, {ssl_config, [{port, 2}]}]}].'),
      'mqtt *:1883, http/web-mqtt 127.0.0.1:1, https/web-mqtt *:2',
    ],
  ] as const) {
    assert.equal(portsText(portsOf(config)), expected);
  }
});

test('the session expiry is set in seconds or in milliseconds', () => {
  for (const [line, seconds] of [
    ['subscription_ttl=1', 1],
    ['subscription_ttl=undefined', Infinity],
    ['max_session_expiry_interval_seconds=0', 0],
    ['max_session_expiry_interval_seconds=infinity', Infinity],
  ] as const) {
    assert.equal(configOf(`mqtt.${line}`).read(mqttSettings).sessionExpirySecondsMax, seconds, line);
  }
});

test('a session gets the expiry that it asks for unless there is a limit, and one of MQTT 3 asks for no expiry', () => {
  const WEEK = 604_800;
  for (const [lines, expected] of [
    [[], [WEEK, Infinity, Infinity]],
    [['mqtt.max_session_expiry_interval_seconds=60'], [60, 60, 60]],
    [['mqtt.max_session_expiry_interval_seconds=infinity'], [WEEK, Infinity, Infinity]],
  ] as const) {
    const settings = configOf(...lines).read(mqttSettings);
    const ofMqtt3 = { version: 4, clientId: 'c', isCleanStart: false, will: null, properties: {} } as Connect;
    const granted = [WEEK, 0xffff_ffff].map((asked) => grantedExpiry(asked, settings));
    assert.deepEqual([...granted, termsOf(ofMqtt3, settings).expirySeconds], expected);
  }
});

test('keys and limits without effect cause a warning, but an invalid access rule is a mistake', () => {
  for (const line of [
    'mqtt.num_acceptors.tcp=5',
    'mqtt.login_timeout=0',
    'mqtt.prefetch=100000',
    'web_mqtt.ws_opts.compress=true',
  ]) {
    assert.match(configOf(line).warnings.join(), /has no effect/, line);
  }
  assert.throws(() => configOf('mqtt.allow_anonymous=never'), /expected true or false/);
});
