/** Describes a caught value for a log line or for the text of another error. */

export function errorText(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
