/** Health checks accept RabbitMQ's names for the protocols of listeners. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { listenerProtocolOf } from '../../node/admin/listener-names.ts';

const NAMES: Readonly<Record<string, readonly string[]>> = {
  amqp: ['AMQP', 'amqp091', 'amqp0_9_1'],
  'amqp/ssl': ['amqps'],
  'mqtt/ssl': ['mqtts', 'mqtt/tls'],
  'http/web-mqtt': ['web-mqtt', 'web_mqtt'],
  'https/web-mqtt': ['web-mqtt/ssl', 'web_mqtt/tls'],
  'http/publish': ['http-publish'],
  'https/publish': ['https_publish'],
  'http/prometheus': ['prometheus'],
  https: [],
};

test('each name stands for one protocol, and finds no listener of another one', () => {
  const protocols = Object.keys(NAMES);
  for (const [protocol, aliases] of Object.entries(NAMES)) {
    const others = protocols.filter((other) => other !== protocol);
    for (const name of [protocol, ...aliases]) {
      assert.deepEqual([listenerProtocolOf(name, protocols), listenerProtocolOf(name, others)], [protocol, null], name);
    }
  }
});
