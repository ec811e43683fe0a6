/**
 * The errors for malformed frames, with RabbitMQ's texts. They are built outside the parser's loop, which keeps the
 * loop short and easy to optimise.
 */
import { formatBytesPretty } from './erlang-term.ts';
import { AmqpError, ReplyCode } from './errors.ts';

/** RabbitMQ's error texts contain at most the first 16 bytes of a payload. */
export const SNIPPET_BYTES = 16;

export function frameError(type: number, octets: string, which: string, what: string): AmqpError {
  return new AmqpError('connection', ReplyCode.frameError, `type ${type}, ${which} octets = ${octets}: ${what}`);
}

function payloadError(type: number, bytes: Buffer, start: number, stop: number, what: string): AmqpError {
  if (stop - start <= SNIPPET_BYTES) return frameError(type, formatBytesPretty(bytes, start, stop), 'all', what);
  return frameError(type, formatBytesPretty(bytes, start, start + SNIPPET_BYTES), 'first 16', what);
}

export function wrongFrameEnd(type: number, bytes: Buffer, start: number, stop: number): AmqpError {
  return payloadError(type, bytes, start, stop, `{invalid_frame_end_marker,${bytes[stop]}}`);
}

export function wrongBodyEnd(type: number, snippet: Buffer, endOctet: number | undefined): AmqpError {
  const octets = formatBytesPretty(snippet, 0, snippet.length);
  return frameError(type, octets, 'first 16', `{invalid_frame_end_marker,${endOctet}}`);
}

export function unknownFrame(type: number, bytes: Buffer, start: number, stop: number): AmqpError {
  return payloadError(type, bytes, start, stop, 'unknown_frame');
}

export function unexpectedHeartbeat(): AmqpError {
  return new AmqpError('connection', ReplyCode.unexpectedFrame, 'type 8, all octets = <<>>');
}
