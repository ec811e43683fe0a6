/**
 * Parses JSON from an operator, such as the definition of a policy or of limits.
 */
import { AdminRefusal, type AdminRefusalKind } from './operations.ts';

/** Maximum length of a definition, which normally has only a few keys. */
const DEFINITION_CHARS_MAX = 64 * 1024;

/** Parses `json`. @throws AdminRefusal of the given `kind` if it is too long or invalid */
export function parseOperatorJson(json: string, kind: AdminRefusalKind): unknown {
  if (json.length > DEFINITION_CHARS_MAX) {
    throw new AdminRefusal(kind, `a definition of ${json.length} characters, at most ${DEFINITION_CHARS_MAX}`);
  }
  try {
    return JSON.parse(json);
  } catch (error) {
    // A refusal: the text is not valid JSON. V8 may quote a part of it, which may contain a password.
    const reason = error instanceof Error ? error.message.replace(/, (\.{3})?".*/s, '') : String(error);
    throw new AdminRefusal(kind, `JSON decoding error. Reason: ${reason}`);
  }
}
