/** Logins in each relayed protocol, in forms that client libraries do not send. The sockets close with the test. */
import { createConnection } from 'node:net';
import type { TestContext } from 'node:test';
import * as mqttPacket from 'mqtt-packet';
import { sendStartOk, start } from '../../support/raw-client/connect.ts';
import { RawConnection } from '../../support/raw-client/connection.ts';
import { encodeTable } from '../../support/raw-client/table.ts';
import { RawStompClient } from '../../support/stomp/client.ts';

export const amqplain = (LOGIN: string, PASSWORD: string): Buffer => encodeTable({ LOGIN, PASSWORD }).subarray(4);

/** Logs in and opens `/`. Returns the reply code if the login is refused. */
export async function amqpLogin(t: TestContext, port: number, mechanism: string, response: Buffer) {
  const client = await RawConnection.dial({ host: '127.0.0.1', port });
  t.after(() => client.destroy());
  await start(client);
  sendStartOk(client, mechanism, response);
  const answer = await client.next(0);
  if (answer.name === 'connection.close') return answer.number('replyCode');
  const limits = { channelMax: answer.number('channelMax'), frameMax: answer.number('frameMax'), heartbeat: 0 };
  client.sendMethod(0, 'connection.tune-ok', limits);
  client.sendMethod(0, 'connection.open', { virtualHost: '/' });
  await client.expect(0, 'connection.open-ok');
  return 'accepted';
}

export function mqttConnect(fields: { readonly username?: string; readonly password?: string | Buffer }): Buffer {
  const password = fields.password === undefined ? {} : { password: Buffer.from(fields.password) };
  const username = fields.username === undefined ? {} : { username: fields.username };
  return mqttPacket.generate({ cmd: 'connect', clientId: 'lamp', clean: true, ...username, ...password });
}

/** Sends the bytes. `code` is the return code of CONNACK. */
export function mqttLogin(t: TestContext, port: number, bytes: Buffer) {
  const socket = createConnection(port, '127.0.0.1').on('error', () => {}); // 'close' follows
  t.after(() => socket.destroy());
  socket.write(bytes);
  const closed = new Promise<void>((resolve) => socket.on('close', () => resolve()));
  const connack = new Promise<number | undefined>((resolve) => socket.on('data', (chunk: Buffer) => resolve(chunk[3])));
  return { socket, closed, code: Promise.race([connack, closed]) };
}

/** Sends a CONNECT with these header lines. */
export async function stompLogin(t: TestContext, port: number, lines: string): Promise<RawStompClient> {
  const client = await RawStompClient.open(port);
  t.after(() => client.destroy());
  client.socket.write(`CONNECT\n${lines}\n\n\0`);
  return client;
}
