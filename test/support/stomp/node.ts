/** A node inside the test process with STOMP, STOMP over WebSocket and the management API on free ports. */
import assert from 'node:assert/strict';
import type { StartNodeOptions } from '../../../node/index.ts';
import type { Operable } from '../../../node/wiring/node-options.ts';
import { type ApiNode, startApiNode } from '../../plugins/management/support/api.ts';

export interface StompNode extends ApiNode, Operable {
  /** The port of STOMP without TLS. */
  readonly port: number;
  readonly webSocketUrl: string;
}

/** The node stops when the test ends. */
export async function startStompNode(
  context: { after(cleanUp: () => Promise<void>): void },
  options: StartNodeOptions = {},
): Promise<StompNode> {
  const operables: Operable[] = [];
  const testing = { ...options.testing, onOperable: (operable: Operable) => operables.push(operable) };
  const started = await startApiNode(context, { stomp: true, ...options, testing });
  const { stomp: port, webStomp } = started.node.ports;
  assert.ok(port !== null);
  return { ...started, ...operables[0]!, port, webSocketUrl: `ws://127.0.0.1:${webStomp}/ws` };
}
