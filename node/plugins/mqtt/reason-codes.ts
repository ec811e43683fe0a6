/** Translates refusals of the broker into reason codes (MQTT 5, section 2.4). */
import { MqttError, ReasonCode } from '../../../proto/mqtt/errors.ts';
import { Refusal } from '../../broker/base/refusal.ts';
import { LoginRefused, REFUSED_LOGIN_TEXT } from '../../network/login.ts';

/**
 * Returns an expected error with its reason code. Any other error is a bug and is thrown again.
 * @param otherwise the code for refusals that concern neither a permission nor a limit
 */
export function expectedError(
  error: unknown,
  otherwise: ReasonCode = ReasonCode.implementationSpecificError,
): MqttError {
  if (error instanceof MqttError) return error;
  if (error instanceof LoginRefused) return new MqttError(ReasonCode.badUsernameOrPassword, REFUSED_LOGIN_TEXT);
  if (!(error instanceof Refusal)) throw error;
  if (error.kind === 'access-refused') return new MqttError(ReasonCode.notAuthorized, error.message);
  return new MqttError(error.kind === 'limit-reached' ? ReasonCode.quotaExceeded : otherwise, error.message);
}

export function isFailure(reasonCode: number): boolean {
  return reasonCode >= ReasonCode.unspecifiedError;
}
