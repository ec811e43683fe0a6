/** The MQTT clients of Debian's python3-paho-mqtt and mosquitto-clients, with each protocol version. */
import assert from 'node:assert/strict';
import { after, type TestContext, test } from 'node:test';
import { startMqttNode } from '../plugins/mqtt/support/node.ts';
import { Program, python } from './program.ts';

const node = await startMqttNode({ after });

for (const [transport, port] of Object.entries({ tcp: node.port, websockets: new URL(node.webSocketUrl).port })) {
  for (const level of ['3', '4', '5']) {
    test(`paho-mqtt sends and receives with each QoS: ${transport}, protocol level ${level}`, async (t) => {
      assert.deepEqual(await python(t, 'paho_check.py', [String(port), transport, level]).finish(), [
        'subscribed',
        ...[0, 1, 2].map((qos) => `paho/echo ${qos} hello`),
      ]);
    });
  }
}

for (const version of ['mqttv31', 'mqttv311', 'mqttv5']) {
  const run = (context: TestContext, tool: 'pub' | 'sub', options: string): Promise<string[]> => {
    const words = `-h 127.0.0.1 -p ${node.port} -V ${version} ${options}`.split(' ');
    return new Program(context, `mosquitto_${tool}`, words).finish();
  };

  test(`mosquitto_sub gets the messages that were published while it was away: ${version}`, async (t) => {
    const session = `-c -i ${version} -q 2 -t away/${version} -W 30`;
    await run(t, 'sub', `${session} -E`);
    for (const qos of [1, 2]) await run(t, 'pub', `-t away/${version} -q ${qos} -m kept`);
    assert.deepEqual(await run(t, 'sub', `${session} -C 2 -F %q,%p`), ['1,kept', '2,kept']);
  });

  test(`mosquitto_sub gets a retained message through a wildcard: ${version}`, async (t) => {
    await run(t, 'pub', `-t ${version}/lamp -q 1 -r -m on`);
    assert.deepEqual(await run(t, 'sub', `-t ${version}/+ -C 1 -W 30 -F %t,%r,%p`), [`${version}/lamp,1,on`]);
  });

  test(`mosquitto_pub reports a wrong password: ${version}`, async (t) => {
    await assert.rejects(run(t, 'pub', '-u guest -P wrong -t a -n'), /bad user name or password/i);
  });
}
