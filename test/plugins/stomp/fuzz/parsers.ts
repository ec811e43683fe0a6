/** Fuzzes the STOMP parser, and the conversion between headers and AMQP properties. */
import assert from 'node:assert/strict';
import { Refusal } from '../../../../node/broker/base/refusal.ts';
import { MessageValidator } from '../../../../node/broker/publishing/message-validator.ts';
import { parseDestination } from '../../../../node/plugins/stomp/mapping/destination.ts';
import { headerLinesOf } from '../../../../node/plugins/stomp/mapping/properties.ts';
import { Address } from '../../../../proto/entry/address.ts';
import { NO_PARTS } from '../../../../proto/entry/message.ts';
import { StompError } from '../../../../proto/stomp/errors.ts';
import { decodeHead, STOMP_VERSIONS } from '../../../../proto/stomp/frame-head.ts';
import { FrameParser } from '../../../../proto/stomp/frame-parser.ts';
import { Random } from '../../../fuzz/core/random.ts';
import { REFUSED, refusedOr, seedOf, type Target, words } from '../../../fuzz/core/target.ts';
import { isFrameError } from '../../../fuzz/targets/methods.ts';
import { AMQP_WORDS, PROPERTIES } from '../../../fuzz/targets/samples.ts';
import { randomFrames } from './samples.ts';

const FRAME_BYTES_MAX = 1000;
const ADDRESS = new Address('amq.topic', 'a.b');
const STOMP_WORDS = words(
  ...['\n', '\n\n', '\r\n', '\r\n\r\n', '\0', ':', '\\', '\\n', '\\c', '\\r', '\\t', '%2F', '/', '\ufffd'],
  ...['content-length:0\n', 'content-length:5\n', 'content-length:999\n', 'content-length:-1\n', 'receipt:r\n'],
);

/** Parses as a connection does: the first frame fixes the version, and any frame may stop the parser. */
function parse(input: Buffer, random: Random | null): { found: object[]; error: string | null } {
  const found: object[] = [];
  let isStopped = false;
  const parser: FrameParser = new FrameParser(
    {
      onFrame: (head, bytes, start, end) => {
        if (found.length === 0) parser.agree(STOMP_VERSIONS[input.length % 3]!, FRAME_BYTES_MAX);
        assert.ok(head.contentLength < 0 || head.contentLength === end - start);
        // The body is not copied, so the comparison also shows whether the parser has overwritten it.
        found.push({ command: head.command, headers: [...head.headers], body: bytes.subarray(start, end) });
        isStopped = random?.oneIn(4) ?? false;
        if (isStopped) parser.stop();
      },
    },
    FRAME_BYTES_MAX,
  );
  try {
    for (let at = 0; at < input.length || isStopped;) {
      if (isStopped && (at >= input.length || random?.oneIn(2))) {
        isStopped = false;
        parser.resume();
      } else {
        const end = random === null ? input.length : at + 1 + random.below(40);
        parser.push(Buffer.from(input.subarray(at, end)));
        at = end;
      }
      assert.ok(isStopped || parser.bufferedBytes < FRAME_BYTES_MAX);
    }
    return { found, error: null };
  } catch (error) {
    if (!(error instanceof StompError)) throw error;
    return { found, error: error.message };
  }
}

export const stompFrames: Target = {
  name: 'stomp-frames',
  claim: 'a stream gives the same frames and the same error however it is split and paused',
  casesInTests: 8000,
  corpus: Array.from({ length: 30 }, (_, seed) => Buffer.concat(randomFrames(new Random(seed), 4))),
  dictionary: STOMP_WORDS,
  bytesMax: 3000,
  generate: null,
  growth: { factor: 0.25, constant: 0 },
  check: (input) => {
    const whole = parse(input, null);
    assert.deepEqual(parse(input, new Random(seedOf(input))), whole);
    return whole.error === null ? whole.found.length : REFUSED;
  },
};

export const stompMapping: Target = {
  name: 'stomp-mapping',
  claim: 'every message that AMQP accepts gives valid header lines, none of which is reserved for the broker',
  casesInTests: 20_000,
  corpus: PROPERTIES,
  dictionary: [...AMQP_WORDS, ...STOMP_WORDS, ...words('\x03ackS\0\0\0\0', '\nack:')],
  bytesMax: 1500,
  generate: null,
  growth: { factor: 20, constant: 200 },
  check: (input) => {
    const end = input.length;
    const admit = () => new MessageValidator('guest', []).admit(ADDRESS, input, 0, end, end, end, NO_PARTS, 0, false);
    const message = refusedOr(admit, isFrameError);
    if (message === null || message instanceof Refusal) return REFUSED;
    const version = STOMP_VERSIONS[end % 3]!;
    const lines = headerLinesOf(message.bytes, message.propertiesStart, message.propertiesEnd, version);
    const head = Buffer.from(`MESSAGE\n${lines}`);
    const { headers, contentLength } = decodeHead(head, 0, head.length, version);
    assert.deepEqual([head.includes(0), headers.has('ack'), contentLength], [false, false, -1]);
    return lines.length;
  },
};

export const stompDestinations: Target = {
  name: 'stomp-destinations',
  claim: 'a destination gives names that fit into AMQP, or it is refused',
  casesInTests: 10_000,
  corpus: words('/queue/a%2Fb', '/amq/queue/q', '/topic/a.#', '/exchange/x/k', `/reply-queue/${'ü'.repeat(127)}`, 'q'),
  dictionary: words('/', '%2F', '%', 'ü', '/temp-queue/'),
  bytesMax: 1000,
  generate: null,
  growth: { factor: 1, constant: 1 },
  check: (input) => {
    const destination = refusedOr(
      () => parseDestination('SEND', input.toString(), 't'),
      (error) => error instanceof StompError,
    );
    if (destination === null) return REFUSED;
    const { exchange, key } = destination;
    assert.ok(Buffer.byteLength(exchange) <= 255 && Buffer.byteLength(key) <= 255);
    assert.notEqual(exchange + key, '');
    return exchange.length + key.length;
  },
};
