/** An MQTT node whose warnings a test can read, with short forms for connecting clients. */
import type { StartNodeOptions } from '../../../../node/index.ts';
import { silentLog } from '../../../../node/logging/log.ts';
import { type ConnectFields, RawMqttClient } from './client.ts';
import { startMqttNode } from './node.ts';

export async function startLoggedNode(context: Parameters<typeof startMqttNode>[0], options: StartNodeOptions = {}) {
  const warnings: string[] = [];
  const log = { ...silentLog, warn: (text: string) => void warnings.push(text) };
  const node = await startMqttNode(context, { ...options, log });
  /** Connects with MQTT 5 by default. */
  const connect = (fields: ConnectFields = {}) => RawMqttClient.connect(node.port, { protocolVersion: 5, ...fields });
  /** Returns a column of a warrenctl list for the vhost `/`, by the names of the rows. */
  const column = async (table: 'connections' | 'queues', name: string): Promise<Map<unknown, unknown>> => {
    const values = new Map<unknown, unknown>();
    for await (const row of node.admin.tables.list(table, '/', ['name', name], 'all').rows) values.set(row[0], row[1]);
    return values;
  };
  return { ...node, warnings, connect, column };
}

/** Returns the reason code with which the broker closes an MQTT 5 connection. */
export async function disconnectReason(client: RawMqttClient): Promise<number | undefined> {
  const { reasonCode } = await client.next('disconnect');
  await client.closed();
  return reasonCode;
}
