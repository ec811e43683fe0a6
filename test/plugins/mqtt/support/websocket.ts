/** Opens a WebSocket as a stream for `RawMqttClient`. */
import { once } from 'node:events';
import type { Duplex } from 'node:stream';
import { type ClientOptions, createWebSocketStream, WebSocket } from 'ws';

export async function webSocketStream(url: string, options: ClientOptions = {}): Promise<Duplex> {
  const webSocket = new WebSocket(url, 'mqtt', options);
  await once(webSocket, 'open');
  return createWebSocketStream(webSocket);
}
