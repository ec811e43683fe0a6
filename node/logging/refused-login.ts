/** The text with which every listener logs a refused login. The listener puts the client's address before it. */
import { hideCredentials } from '../config/secret.ts';

/** Maximum logged length of a user name. Clients choose the name, and the reason for the refusal may repeat it. */
const USER_LENGTH_MAX = 255;
const REASON_LENGTH_MAX = 1000;

/** @param user empty if the client gave no name, as with a token */
export function refusedLoginText(user: string, reason: string): string {
  const name = user === '' ? '' : ` for user '${hideCredentials(user).slice(0, USER_LENGTH_MAX)}'`;
  return `login refused${name}: ${hideCredentials(reason).slice(0, REASON_LENGTH_MAX)}`;
}
