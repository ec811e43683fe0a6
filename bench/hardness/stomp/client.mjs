// The STOMP connection of an offender (a misbehaving client). It sends arbitrary bytes and acknowledges nothing. Out:
// the number of frames received, by command, and the last error of the broker. Keeps no messages.
import { FrameScanner, frame } from '../../stomp/client.mjs';
import { Client } from '../../support/client.mjs';
import { CountingClient } from '../counting-client.mjs';

export function connectFrame({ user = 'guest', password = 'guest' }) {
  return frame('CONNECT', { 'accept-version': '1.2', login: user, passcode: password });
}

export class StompClient extends CountingClient {
  /** The header `message` and the body of the last ERROR. */
  error = '';

  /** Returns a connection that has sent nothing. */
  static async dial({ host, stompPort }) {
    const client = new StompClient();
    const scanner = new FrameScanner((bytes, start, end) => client.#take(bytes, start, end));
    client.link = await Client.dial({ host, port: stompPort }, { onData: (chunk) => scanner.push(chunk) });
    return client;
  }

  static async open(address) {
    const client = await StompClient.dial(address);
    await client.ask(connectFrame(address), 'CONNECTED');
    if (client.count('CONNECTED') === 0) throw new Error(`login failed: ${client.toldText()}`);
    return client;
  }

  toldText() {
    return [this.error, this.link.isClosed ? 'closed' : ''].filter((text) => text !== '').join(', ');
  }

  #take(bytes, start, end) {
    const command = bytes.toString('latin1', start, bytes.indexOf(0x0a, start));
    this.note(command);
    if (command !== 'ERROR') return;
    const [, summary, detail] = /\nmessage:(.*?)\n.*?\n\n(.*)/s.exec(bytes.toString('utf8', start, end));
    this.error = `${summary}: ${detail.trim()}`;
  }
}
