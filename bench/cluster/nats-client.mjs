// As much of the NATS client protocol as a load generator needs: one subscription per connection, publishing, and
// requests to the JetStream API. It does not copy or decode the bodies of the load.
import { setTimeout as sleep } from 'node:timers/promises';
import { dial } from './sockets.mjs';

const lineFeed = 10;
const attemptsMax = 40;
const attemptMs = 700;

/** Connects, and calls `onMessage(replyTo, chunk, bodyStart, bodyEnd)` for each message. Returns the socket. */
export async function subscribe(port, subject, onMessage) {
  const socket = await dial(port);
  socket.write(`CONNECT {"verbose":false}\r\nSUB ${subject} 1\r\n`);
  let rest = Buffer.alloc(0);
  socket.on('data', (data) => {
    const chunk = rest.length > 0 ? Buffer.concat([rest, data]) : data;
    socket.cork();
    rest = chunk.subarray(readOperations(socket, chunk, onMessage));
    socket.uncork();
  });
  return socket;
}

/** @param body ASCII text */
export function publication({ subject, replyTo, body }) {
  return Buffer.from(`PUB ${subject} ${replyTo} ${body.length}\r\n${body}\r\n`);
}

/** Calls the JetStream API. It retries, because a new cluster ignores or refuses requests until it has a leader. */
export async function callJetStream(port, operation, parameters) {
  const replyTo = `answer.${operation}`;
  let answer = null;
  const socket = await subscribe(port, replyTo, (_replyTo, chunk, start, end) => {
    answer = JSON.parse(chunk.toString('utf8', start, end));
  });
  try {
    for (let attempt = 0; attempt < attemptsMax; attempt++) {
      socket.write(publication({ subject: `$JS.API.${operation}`, replyTo, body: JSON.stringify(parameters) }));
      await sleep(attemptMs);
      if (answer !== null && answer.error === undefined) return answer;
    }
    throw new Error(`${operation} failed ${attemptsMax} times: ${answer?.error.description ?? 'no answer'}`);
  } finally {
    socket.destroy();
  }
}

/** Handles the complete operations in `chunk`, and returns their size in bytes. */
function readOperations(socket, chunk, onMessage) {
  let at = 0;
  for (let end = chunk.indexOf(lineFeed); end !== -1; end = chunk.indexOf(lineFeed, at)) {
    const words = chunk.toString('latin1', at, end - 1).split(' ');
    if (words[0] === 'MSG') {
      // MSG subject subscription [reply-to] bytes
      const bodyEnd = end + 1 + Number(words.at(-1));
      if (bodyEnd + 2 > chunk.length) break;
      onMessage(words.length === 5 ? words[3] : null, chunk, end + 1, bodyEnd);
      at = bodyEnd + 2;
    } else {
      if (words[0] === 'PING') socket.write('PONG\r\n');
      at = end + 1;
    }
  }
  return at;
}
