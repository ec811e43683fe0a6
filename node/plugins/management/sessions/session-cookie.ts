/**
 * Reads and writes the cookie with the key of a session (RFC 6265).
 *
 * Browsers do not separate cookies by port, so the name is derived from the id of the cluster. HTTPS has its own name,
 * because a page without TLS cannot replace a cookie that has the attribute Secure.
 */
import { hash } from 'node:crypto';
import type { ApiRequest } from '../../../http/route.ts';
import { SessionKey } from './session-key.ts';

const SECURE_PREFIX = '__Secure-';

export class SessionCookie {
  private readonly name: string;
  private readonly attributes: string;

  constructor(clusterId: string, pathPrefix: string) {
    this.name = `warren_${hash('sha256', clusterId).slice(0, 12)}`;
    this.attributes = `Path=${pathPrefix || '/'}; HttpOnly; SameSite=Strict`;
  }

  /** Returns the keys in a request. The key of the HTTPS cookie comes first. */
  read(headers: ApiRequest['headers']): readonly SessionKey[] {
    const pairs = String(headers['cookie'] ?? '').split(/;\s*/);
    return [`${SECURE_PREFIX}${this.name}=`, `${this.name}=`].flatMap(
      (start) => SessionKey.parse(pairs.find((pair) => pair.startsWith(start))?.slice(start.length) ?? '') ?? [],
    );
  }

  /** Returns the value of Set-Cookie. @param key null deletes the cookie */
  write(key: SessionKey | null, isHttps: boolean): string {
    const cookie = `${this.name}=${key?.expose() ?? '; Max-Age=0'}; ${this.attributes}`;
    return isHttps ? `${SECURE_PREFIX}${cookie}; Secure` : cookie;
  }
}
