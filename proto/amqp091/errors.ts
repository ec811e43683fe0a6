/**
 * Errors of AMQP 0-9-1: a reply code, and whether the error closes the channel or the connection.
 *
 * Source: AMQP 0-9-1 spec §4.10 (error handling) and the constants of its XML; texts "NAME - reason" as in
 * RabbitMQ.
 */
import { truncateUtf8 } from './erlang-term.ts';

export const ReplyCode = {
  contentTooLarge: 311,
  noRoute: 312,
  noConsumers: 313,
  connectionForced: 320,
  invalidPath: 402,
  accessRefused: 403,
  notFound: 404,
  resourceLocked: 405,
  preconditionFailed: 406,
  frameError: 501,
  syntaxError: 502,
  commandInvalid: 503,
  channelError: 504,
  unexpectedFrame: 505,
  resourceError: 506,
  notAllowed: 530,
  notImplemented: 540,
  internalError: 541,
} as const;
export type ReplyCode = (typeof ReplyCode)[keyof typeof ReplyCode];

/** The text of a basic.return whose way ends in an exchange without a binding. Only clients that ask for it get it. */
export const NO_BINDING_TEXT = 'NO_ROUTE - no binding';

const replyCodeNames: ReadonlyMap<number, string> = new Map([
  [ReplyCode.contentTooLarge, 'CONTENT_TOO_LARGE'],
  [ReplyCode.noRoute, 'NO_ROUTE'],
  [ReplyCode.noConsumers, 'NO_CONSUMERS'],
  [ReplyCode.connectionForced, 'CONNECTION_FORCED'],
  [ReplyCode.invalidPath, 'INVALID_PATH'],
  [ReplyCode.accessRefused, 'ACCESS_REFUSED'],
  [ReplyCode.notFound, 'NOT_FOUND'],
  [ReplyCode.resourceLocked, 'RESOURCE_LOCKED'],
  [ReplyCode.preconditionFailed, 'PRECONDITION_FAILED'],
  [ReplyCode.frameError, 'FRAME_ERROR'],
  [ReplyCode.syntaxError, 'SYNTAX_ERROR'],
  [ReplyCode.commandInvalid, 'COMMAND_INVALID'],
  [ReplyCode.channelError, 'CHANNEL_ERROR'],
  [ReplyCode.unexpectedFrame, 'UNEXPECTED_FRAME'],
  [ReplyCode.resourceError, 'RESOURCE_ERROR'],
  [ReplyCode.notAllowed, 'NOT_ALLOWED'],
  [ReplyCode.notImplemented, 'NOT_IMPLEMENTED'],
  [ReplyCode.internalError, 'INTERNAL_ERROR'],
]);

/** What the error closes: one channel, or the whole connection. */
export type CloseScope = 'channel' | 'connection';

export class AmqpError extends Error {
  readonly scope: CloseScope;
  readonly replyCode: ReplyCode;
  /** Class and method that failed; both are 0 if no method caused the error. */
  readonly classId: number;
  readonly methodId: number;

  /** @param reason the text without the name of the reply code: see `replyText`. */
  constructor(scope: CloseScope, replyCode: ReplyCode, reason: string, classId = 0, methodId = 0) {
    super(reason);
    this.name = 'AmqpError';
    this.scope = scope;
    this.replyCode = replyCode;
    this.classId = classId;
    this.methodId = methodId;
  }

  /** The text for connection.close and channel.close: `NAME - reason`, cut to the length of a short string. */
  get replyText(): string {
    return replyText(this.replyCode, this.message);
  }
}

/** Maximum length of a short string. */
const REPLY_TEXT_BYTES_MAX = 255;

/**
 * Returns the name of the reply code, and the reason if there is one. A text that is too long is truncated at a
 * character boundary and ends in three dots.
 */
export function replyText(replyCode: ReplyCode, reason: string): string {
  const name = replyCodeNames.get(replyCode) ?? String(replyCode);
  const text = reason === '' ? name : `${name} - ${reason}`;
  if (Buffer.byteLength(text) <= REPLY_TEXT_BYTES_MAX) return text;
  return `${truncateUtf8(text, REPLY_TEXT_BYTES_MAX - 3)}...`;
}

/** Returns the error for a valid method frame with invalid arguments (behaviour 43). */
export function cannotDecode(renderedArguments: string, classId: number, methodId: number): AmqpError {
  return new AmqpError('connection', ReplyCode.frameError, `cannot decode ${renderedArguments}`, classId, methodId);
}

/** Returns the error for text that is not UTF-8. It names no method (behaviour 44). */
export function malformedUtf8(): AmqpError {
  return new AmqpError('connection', ReplyCode.frameError, 'Malformed UTF-8 in shortstr');
}
