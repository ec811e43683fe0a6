/**
 * Runs whole STOMP sessions against a node, with commands in any order, and frames that are mutated, truncated or
 * repeated. A few destinations are reused, so a session finds queues from earlier sessions.
 *
 * A session is sent in one write, or in one write that is followed by a reset, or frame by frame. In the last case,
 * deliveries arrive in between and can be acknowledged. The client's parser checks every frame of the node.
 */
import assert from 'node:assert/strict';
import { Socket } from 'node:net';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { StompError } from '../../../../proto/stomp/errors.ts';
import { HEADER_COUNT_MAX } from '../../../../proto/stomp/frame-head.ts';
import { FrameParser } from '../../../../proto/stomp/frame-parser.ts';
import { changed } from '../../../fuzz/core/mutate.ts';
import { Random } from '../../../fuzz/core/random.ts';
import { isTaken, REFUSED, seedOf, type Target } from '../../../fuzz/core/target.ts';
import type { FuzzedNode } from '../../../fuzz/targets/fuzzed-node.ts';
import { RawStompClient } from '../../../support/stomp/client.ts';
import { stompFrames } from './parsers.ts';
import { randomFrames, SOME_MESSAGE_ID } from './samples.ts';

/** Above this size, the node refuses a frame before the login. */
const FRAME_BYTES_MAX = 64 * 1024;

export function stompSessionsOf(node: FuzzedNode): Target {
  return {
    ...stompFrames,
    name: 'stomp-sessions',
    claim: 'the node answers with valid frames, and closes the connection after an invalid frame or DISCONNECT',
    casesInTests: 800,
    generate,
    check: async (input) => {
      const result = await play(node.ports.stomp!, input);
      await node.afterSession();
      return result;
    },
  };
}

function generate(random: Random): Buffer {
  const frames = randomFrames(random, random.below(24));
  const withLines = (frame: Buffer, lines: string): Buffer[] => {
    const at = frame.indexOf('\n') + 1;
    return [frame.subarray(0, at), Buffer.from(lines), frame.subarray(at)];
  };
  const faults: readonly ((frame: Buffer) => Buffer[])[] = [
    (frame) => [changed(random, frame, stompFrames)],
    (frame) => [frame.subarray(0, random.oneIn(2) ? -1 : random.below(frame.length))],
    (frame) => withLines(frame, `content-length:${random.below(50)}\n`),
    (frame) => withLines(frame, 'a:\n'.repeat(HEADER_COUNT_MAX - random.below(8))),
    (frame) => [random.pick(frames), frame],
    (frame) => Array<Buffer>(2 + random.below(30)).fill(frame),
    () => [],
  ];
  return Buffer.concat(frames.flatMap((frame) => (random.oneIn(12) ? random.pick(faults)(frame) : [frame])));
}

/** Finds the ends of the frames, and whether the node must close the connection by itself in any version of STOMP. */
function analyse(input: Buffer) {
  const ends: number[] = [];
  let hasDisconnect = false;
  const parser: FrameParser = new FrameParser(
    {
      onFrame: ({ command }, _bytes, _start, end) => {
        if (ends.push(end + 1) === 1) parser.agree('1.0', Number.MAX_SAFE_INTEGER);
        hasDisconnect ||= command === 'DISCONNECT';
      },
    },
    FRAME_BYTES_MAX,
  );
  const isValid = isTaken(
    () => parser.push(input),
    (error) => error instanceof StompError,
  );
  return { ends, isValid, mustClose: !isValid || hasDisconnect };
}

async function play(port: number, input: Buffer): Promise<number> {
  const { ends, isValid, mustClose } = analyse(input);
  const random = new Random(seedOf(input));
  const manner = random.pick(['whole', 'reset', 'stepwise', 'stepwise']);
  const client = await RawStompClient.open(port);
  try {
    let at = 0;
    for (const end of manner === 'stepwise' ? ends : []) {
      await step(client, input.subarray(at, end), random);
      at = end;
    }
    client.socket.write(input.subarray(at));
    if (manner === 'reset') {
      for (let turns = random.below(8); turns > 0; turns--) await nextTurn();
      if (client.socket instanceof Socket && !client.isClosed) client.socket.resetAndDestroy();
    } else if (!mustClose) {
      client.socket.end();
    }
    await client.closed();
  } finally {
    client.destroy();
  }
  const [first, ...later] = client.unread.map(({ command }) => command);
  if (first === undefined) return REFUSED;
  assert.match(first, /^(CONNECTED|ERROR)$/);
  for (const command of later) assert.match(`${first} ${command}`, /^CONNECTED (MESSAGE|RECEIPT|ERROR)$/);
  return first === 'CONNECTED' && isValid ? ends.length : REFUSED;
}

/** Sends a frame and waits until the node has executed it. An unknown command always gets an answer. */
async function step(client: RawStompClient, frame: Buffer, random: Random): Promise<void> {
  if (client.isClosed) return;
  const ids = client.unread.flatMap(({ headers }) => headers['message-id'] ?? []);
  const isAck = ids.length > 0 && /^N?ACK\n/.test(frame.toString('latin1', 0, 5));
  client.socket.write(isAck ? frame.toString().replace(SOME_MESSAGE_ID, random.pick(ids)) : frame);
  client.send('PING', { receipt: 'ping' });
  await client
    .next('ERROR', ({ headers }) => headers['receipt-id'] === 'ping')
    .catch((error: Error) => assert.ok(client.isClosed, error));
}
