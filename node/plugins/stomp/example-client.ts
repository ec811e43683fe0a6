/** A minimal STOMP 1.2 client. The broker sends each frame in its own WebSocket message. */
import type { Protocol } from '../../network/websocket/example-types.ts';

type Headers = Readonly<Record<string, string>>;

const ESCAPES: Headers = { '\\': '\\\\', ':': '\\c', '\n': '\\n', '\r': '\\r' };

export const client: Protocol = {
  name: 'STOMP',
  prefix: 'web_stomp',
  subProtocol: 'v12.stomp',
  topicLabel: 'Destination',
  topic: '/topic/examples.chat',
  start(socket, { user, password }, destination, events) {
    const send = (command: string, headers: Headers, body = ''): void => socket.send(frameOf(command, headers, body));
    socket.onmessage = ({ data }) => {
      const { command, headers, body } = parse(typeof data === 'string' ? data : new TextDecoder().decode(data));
      if (command === 'CONNECTED') send('SUBSCRIBE', { id: 'example', destination, receipt: 'subscribed' });
      if (command === 'RECEIPT') events.onSubscribed();
      if (command === 'MESSAGE') events.onMessage(headers['destination'] ?? '', body);
      if (command === 'ERROR') events.onRefused(`${headers['message']}: ${body}`);
    };
    send('CONNECT', { 'accept-version': '1.2', login: user, passcode: password });
    return (text) => send('SEND', { destination, 'content-type': 'text/plain;charset=utf-8' }, text);
  },
};

/** Returns the text of a frame. The headers of CONNECT are not escaped. */
function frameOf(command: string, headers: Headers, body: string): string {
  const escaped = (value: string): string => value.replace(/[\\:\n\r]/g, (letter) => ESCAPES[letter]!);
  const lines = Object.entries(headers).map(
    ([name, value]) => `${name}:${command === 'CONNECT' ? value : escaped(value)}\n`,
  );
  return `${command}\n${lines.join('')}\n${body}\0`;
}

function parse(frame: string): { command: string; headers: Headers; body: string } {
  const unescaped = (value: string): string =>
    value.replace(/\\./g, (pair) => Object.keys(ESCAPES).find((letter) => ESCAPES[letter] === pair) ?? pair);
  const headEnd = frame.indexOf('\n\n');
  const [command = '', ...lines] = frame.slice(0, headEnd).split('\n');
  const headers = Object.fromEntries(lines.map((line) => line.split(/:(.*)/s, 2).map(unescaped)).reverse());
  return { command, headers, body: frame.slice(headEnd + 2, frame.lastIndexOf('\0')) };
}
