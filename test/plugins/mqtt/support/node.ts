/** A node inside the test process with MQTT, MQTT over WebSocket and the management API on free ports. */
import assert from 'node:assert/strict';
import type { StartNodeOptions } from '../../../../node/index.ts';
import type { Operable } from '../../../../node/wiring/node-options.ts';
import { type ApiNode, startApiNode } from '../../management/support/api.ts';

export interface MqttNode extends ApiNode, Operable {
  /** The port of MQTT without TLS. */
  readonly port: number;
  readonly mqttUrl: string;
  readonly webSocketUrl: string;
}

/** The node stops when the test ends. For a restart, call `node.stop()` and start another one with the same `dataDir`. */
export async function startMqttNode(
  context: { after(cleanUp: () => Promise<void>): void },
  options: StartNodeOptions = {},
): Promise<MqttNode> {
  const operables: Operable[] = [];
  const testing = { ...options.testing, onOperable: (operable: Operable) => operables.push(operable) };
  const started = await startApiNode(context, { mqtt: true, ...options, testing });
  const { mqtt: port, webMqtt } = started.node.ports;
  assert.ok(port !== null);
  return {
    ...started,
    ...operables[0]!,
    port,
    mqttUrl: `mqtt://127.0.0.1:${port}`,
    webSocketUrl: `ws://127.0.0.1:${webMqtt}/ws`,
  };
}
