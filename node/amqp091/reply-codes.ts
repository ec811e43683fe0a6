/**
 * Translates the broker's refusals to AMQP 0-9-1: the reply code, and whether the channel or the connection closes.
 *
 * Source: RabbitMQ's answers, behaviours 46 to 147.
 */
import { AmqpError, type CloseScope, ReplyCode } from '../../proto/amqp091/errors.ts';
import type { Refusal, RefusalKind } from '../broker/base/refusal.ts';

interface ReplyCodeRow {
  readonly scope: CloseScope;
  readonly replyCode: ReplyCode;
}

const replyCodes: Record<RefusalKind, ReplyCodeRow> = {
  'not-found': { scope: 'channel', replyCode: ReplyCode.notFound },
  'access-refused': { scope: 'channel', replyCode: ReplyCode.accessRefused },
  'precondition-failed': { scope: 'channel', replyCode: ReplyCode.preconditionFailed },
  'resource-locked': { scope: 'channel', replyCode: ReplyCode.resourceLocked },
  'not-allowed': { scope: 'connection', replyCode: ReplyCode.notAllowed },
  'not-implemented': { scope: 'connection', replyCode: ReplyCode.notImplemented },
  'command-invalid': { scope: 'connection', replyCode: ReplyCode.commandInvalid },
  'limit-reached': { scope: 'channel', replyCode: ReplyCode.preconditionFailed },
  unavailable: { scope: 'channel', replyCode: ReplyCode.resourceError },
  'internal-error': { scope: 'connection', replyCode: ReplyCode.internalError },
};

/** @param methodId the refused method (`MethodId`); 0 if no method caused the refusal */
export function refusalError(refusal: Refusal, methodId: number): AmqpError {
  const { scope, replyCode } = replyCodes[refusal.kind];
  return new AmqpError(scope, replyCode, refusal.message, methodId >>> 16, methodId & 0xffff);
}
