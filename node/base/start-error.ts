/** A failed start that the operator can fix. The message says how. */
export class StartError extends Error {
  constructor(reason: string, cause: unknown = null) {
    super(reason, { cause });
    this.name = 'StartError';
  }
}
