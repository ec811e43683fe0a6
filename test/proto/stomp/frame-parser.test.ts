/** The parser finds the same frames, and the same errors, wherever a socket splits the stream. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { StompError } from '../../../proto/stomp/errors.ts';
import { type FrameHead, HEADER_COUNT_MAX, type StompVersion } from '../../../proto/stomp/frame-head.ts';
import { FrameParser, HEAD_BYTES_MAX } from '../../../proto/stomp/frame-parser.ts';
import { frameText, writeDecimal } from '../../../proto/stomp/frame-writer.ts';

type Parsed = readonly [command: string, headers: readonly (readonly string[])[], body: string] | string;

/** Returns the frames, followed by the text of the error if there is one. Bodies are read at the end. */
function parse(chunks: readonly Buffer[], version: StompVersion | null = '1.2', frameBytesMax = 200_000): Parsed[] {
  const frames: [FrameHead, Buffer][] = [];
  const onFrame = (head: FrameHead, bytes: Buffer, start: number, end: number) => {
    frames.push([head, bytes.subarray(start, end)]);
  };
  const parser = new FrameParser({ onFrame }, frameBytesMax);
  if (version !== null) parser.agree(version, frameBytesMax);
  const errors: string[] = [];
  for (const chunk of chunks) {
    try {
      parser.push(chunk);
    } catch (error) {
      assert.ok(error instanceof StompError && error.isFatal, String(error));
      errors.push(error.message);
    }
  }
  return [...frames.map(([{ command, headers }, body]): Parsed => [command, [...headers], body.toString()]), ...errors];
}

function assertAtEverySplit(stream: Buffer, expected: readonly Parsed[], version: StompVersion | null = '1.2'): void {
  for (let cut = 0; cut <= stream.length; cut++) {
    assert.deepEqual(parse([stream.subarray(0, cut), stream.subarray(cut)], version, 100), expected, `cut at ${cut}`);
  }
  const bytes = Array.from(stream, (_, i) => stream.subarray(i, i + 1));
  assert.deepEqual(parse(bytes, version, 100), expected, 'byte by byte');
}

test('frames are found between heart-beats, with both line ends, and with or without content-length', () => {
  const stream = [
    '\n\r\nSEND\na:1\n\nä\n\n\0',
    'SEND\na:1\n\nsame head\0\n',
    'SEND\r\ncontent-length:3\r\nb:\r\n\r\na\0b\0',
    'SEND\na:1\na:2\n\n\0\0',
    'DISCONNECT\n\n\0',
  ];
  assertAtEverySplit(Buffer.from(stream.join('')), [
    ['SEND', [['a', '1']], 'ä\n\n'],
    ['SEND', [['a', '1']], 'same head'],
    [
      'SEND',
      [
        ['content-length', '3'],
        ['b', ''],
      ],
      'a\0b',
    ],
    ['SEND', [['a', '1']], ''],
    ['DISCONNECT', [], ''],
  ]);
});

test('each version has its own rules for escapes and spaces', () => {
  for (const [version, line, name, value] of [
    ['1.2', 'a\\cb: \\n\\r\\\\c:', 'a:b', ' \n\r\\c:'],
    ['1.1', 'a:\\c', 'a', ':'],
    ['1.0', 'a: C:\\new', 'a', 'C:\\new'],
    [null, 'login: dom\\user\\\\1', 'login', 'dom\\user\\1'],
  ] as const) {
    assertAtEverySplit(Buffer.from(`X\n${line}\n\n\0`), [['X', [[name, value]], '']], version);
  }
});

test('headers that are not UTF-8 are read as Latin-1', () => {
  assertAtEverySplit(Buffer.from('X\na:\xe9\n\n\0', 'latin1'), [['X', [['a', 'é']], '']]);
});

test('an invalid frame ends the stream with an error that names the problem', () => {
  for (const [frame, error] of [
    ['SEND\na:1\0', 'NUL in the headers, expected an empty line before the end of the frame'],
    ['SEND\nno colon\nb:1\n\n\0', 'header line "no colon", expected name:value'],
    ['SEND\n:1\n\n\0', 'header line ":1", expected name:value'],
    ['SEND\na:\\t\n\n\0', 'undefined escape \\t in "\\\\t", expected \\n, \\r, \\c or \\\\'],
    ['SEND\ncontent-length:-1\n\n\0', 'content-length is "-1", expected a number of bytes'],
    ['SEND\ncontent-length:1\n\nab\0', 'expected NUL after the 1 bytes of content-length'],
    ['SEND\ncontent-length:999999999999\n\n', 'expected a frame of at most 100 bytes (stomp.max_frame_size)'],
    [`SEND\n\n${'x'.repeat(94)}`, 'expected a frame of at most 100 bytes (stomp.max_frame_size)'],
    ['x'.repeat(100), 'the headers of a frame are too long, expected an empty line within 100 bytes'],
  ] as const) {
    assertAtEverySplit(Buffer.from(`A\n\n\0${frame}B\n\n\0`), [['A', [], ''], error]);
  }
});

test('a frame may be as large as each limit', () => {
  const withHeaders = (count: number) => `X\n${Array.from({ length: count }, (_, i) => `${i}:\n`).join('')}\n\0`;
  const withHead = (bytes: number) => `X\na:${'x'.repeat(bytes - 6)}\n\n\0`;
  const withSize = (bytes: number) => `X\n\n${'x'.repeat(bytes - 4)}\0`;
  for (const [frameOf, limit] of [
    [withHeaders, HEADER_COUNT_MAX],
    [withHead, HEAD_BYTES_MAX],
    [withSize, 200_000],
  ] as const) {
    assert.equal(parse([Buffer.from(frameOf(limit))])[0]?.[0], 'X');
    assert.match(String(parse([Buffer.from(frameOf(limit + 1))])[0]), RegExp(`expected .* ${limit}`));
  }
});

test('a stopped parser keeps its input, and continues with the next frame', () => {
  const commands: string[] = [];
  const onFrame = ({ command }: FrameHead) => {
    commands.push(command);
    parser.stop();
  };
  const parser = new FrameParser({ onFrame }, 100);
  parser.push(Buffer.from('A\n\n\0B\n'));
  parser.push(Buffer.from('\n\0C\n\n\0'));
  assert.deepEqual([commands, parser.bufferedBytes], [['A'], 8]);
  parser.resume();
  parser.resume();
  assert.deepEqual([commands, parser.bufferedBytes], [['A', 'B', 'C'], 0]);
});

test('the parser reads any headers and body that the writer has written', async () => {
  const text = (minLength: number) =>
    fc.string({ unit: fc.constantFrom(...'ab \n\r:\\cné€'), minLength, maxLength: 6 });
  const frame = fc.tuple(fc.uniqueArray(fc.tuple(text(1), text(0)), { selector: ([name]) => name }), text(1));
  const property = fc.property(fc.array(frame), fc.integer({ min: 1, max: 40 }), (frames, size) => {
    const stream = Buffer.from(frames.map(([headers, body]) => frameText('SEND', headers, body, '1.2')).join('\n'));
    const chunks = Array.from({ length: Math.ceil(stream.length / size) }, (_, i) =>
      stream.subarray(i * size, (i + 1) * size),
    );
    const length = (body: string) => ['content-length', String(Buffer.byteLength(body))];
    assert.deepEqual(
      parse(chunks),
      frames.map(([headers, body]) => ['SEND', [...headers, length(body)], body]),
    );
  });
  await fc.assert(property, { seed: 21, numRuns: 300 });
});

test('no header can end a line or a frame, in any version', () => {
  for (const [version, line] of [
    ['1.0', 'a\\c:\\n :\\\r'],
    ['1.1', 'a\\c:\\n \\c\\\\\r'],
    ['1.2', 'a\\c:\\n \\c\\\\\\r'],
  ] as const) {
    assert.equal(frameText('X', [['a:', '\n\0:\\\r']], '', version), `X\n${line}\n\n\0`);
  }
});

test('numbers are written as decimal digits', () => {
  const buffer = Buffer.alloc(20);
  for (const value of [0, 9, 10, 99, 100, 2 ** 32, Number.MAX_SAFE_INTEGER]) {
    assert.equal(buffer.toString('latin1', 1, writeDecimal(buffer, 1, value)), String(value));
  }
});
