/** Opens a WebSocket for `RawStompClient`, and records the messages that arrive on it. */
import { once } from 'node:events';
import type { Duplex } from 'node:stream';
import { type ClientOptions, createWebSocketStream, WebSocket } from 'ws';

export interface StompWebSocket {
  readonly webSocket: WebSocket;
  /** Sends binary messages. */
  readonly stream: Duplex;
  readonly messages: readonly { readonly data: Buffer; readonly isBinary: boolean }[];
}

export async function openWebSocket(
  url: string,
  options: ClientOptions = {},
  subProtocols: readonly string[] = ['v12.stomp'],
): Promise<StompWebSocket> {
  const webSocket = new WebSocket(url, [...subProtocols], options);
  const messages: { data: Buffer; isBinary: boolean }[] = [];
  webSocket.on('message', (data: Buffer, isBinary) => messages.push({ data, isBinary }));
  await once(webSocket, 'open');
  return { webSocket, stream: createWebSocketStream(webSocket), messages };
}
