/**
 * The audit log: who changed what, from where, by which transport, and with which result. Each change that an operator
 * requests gets one line with the category `audit`, even if the change is refused.
 *
 * Callers describe the change; passwords, keys and contents must not be part of the description.
 */
import { hideCredentials } from '../../config/secret.ts';
import type { Log } from '../../plugin-api/log.ts';

/** Longer texts are truncated, because a client chooses names, and a refusal may list a thousand mistakes. */
const TEXT_CHARS_MAX = 1000;

export interface AuditEntry {
  /** Null for warrenctl, which proves that it knows the cookie and has no name. */
  readonly user: string | null;
  /** IP address and port of the client; '' if unknown. */
  readonly address: string;
  readonly via: 'grpc' | 'http';
  /** The operation and its object: `DeleteUser name=alice`, `DELETE /api/users/alice`. */
  readonly action: string;
  /** `ok`, or why the change was refused. */
  readonly result: string;
}

export class AuditLog {
  private readonly log: Log;

  constructor(log: Log) {
    this.log = log;
  }

  record({ user, address, via, action, result }: AuditEntry): void {
    const fields = { category: 'audit', user, address, via, action: shown(action), result: shown(result) };
    this.log.info(result === 'ok' ? 'changed by an operator' : 'a change by an operator failed', fields);
  }
}

/**
 * Hides credentials, then truncates the text. The order matters: credentials can't be recognised in a truncated URI.
 */
function shown(original: string): string {
  const text = hideCredentials(original);
  return text.length <= TEXT_CHARS_MAX ? text : `${text.slice(0, TEXT_CHARS_MAX)}...`;
}
