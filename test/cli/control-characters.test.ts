/** Clients choose names and bodies. In the output of warrenctl, these must not control the operator's terminal. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { connect } from 'amqplib';
import { RawMqttClient } from '../plugins/mqtt/support/client.ts';
import { startControlledNode } from './support/real-node.ts';

/** Contains the sequence that clears the screen: with ESC, and with the single character CSI. */
const NAME = 'odd\x1b[2J\x9b2J\x7f';

test('no command prints the control characters of a name or a body', async (t) => {
  const { node, control } = await startControlledNode();
  t.after(() => node.stop());
  const clientProperties = { connection_name: NAME, [NAME]: NAME };
  const connection = await connect(`amqp://127.0.0.1:${node.ports.amqp}`, { clientProperties });
  connection.on('error', () => {}); // the node closes the connection when it stops
  const channel = await connection.createConfirmChannel();
  await channel.assertExchange(NAME, 'topic');
  await channel.assertQueue(NAME, { deadLetterExchange: `missing${NAME}`, arguments: { [NAME]: [NAME] } });
  await channel.bindQueue(NAME, NAME, NAME);
  await channel.prefetch(1);
  await channel.consume(NAME, () => {}, { consumerTag: NAME });
  for (const _ of [1, 2]) channel.publish(NAME, NAME, Buffer.from(NAME), { headers: { [NAME]: NAME }, type: NAME });
  await channel.waitForConfirms();
  const device = await RawMqttClient.connect(node.ports.mqtt!, { clientId: NAME });
  await device.publish(NAME, NAME, { qos: 1, retain: true });

  const failures: string[] = [];
  for (const line of [
    ...['table', 'pretty_table', 'csv', 'erlang', 'json'].map(
      (name) => `list_queues name arguments --formatter ${name}`,
    ),
    'list_bindings',
    'list_consumers',
    'list_connections client_properties',
    'list_mqtt_connections client_id',
    'list_mqtt_sessions',
    `explain client ${NAME}`,
    `delete_mqtt_sessions --client-id ${NAME} --dry-run`,
    'list_retained_messages',
    `peek_messages ${NAME}`,
    `peek_messages ${NAME} --formatter json`,
    `explain queue ${NAME}`,
    `explain queue ${NAME} --formatter json`,
    `explain route ${NAME} ${NAME}`,
    'explain cluster',
    'report',
  ]) {
    const { out, err } = await control(`-q ${line}`);
    assert.match(out, /odd/, `${line}: ${err}`);
    if (/[^\P{Cc}\n\t]/u.test(out + err)) failures.push(line);
  }
  assert.deepEqual(failures, []);
});
