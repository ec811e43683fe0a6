/** Parses the header `Authorization`: Basic with name and password (RFC 7617), or Bearer with a token (RFC 6750). */

/** Limit for the URL and all headers of an HTTP request. It has room for a large token, also in the Basic form. */
export const HEADER_BYTES_MAX = 64 * 1024;

export interface Credentials {
  /** Empty for a token. */
  readonly name: string;
  readonly password: string;
}

/** Returns null if the header has another form. */
export function parseAuthorization(authorization: string): Credentials | null {
  const [scheme = '', encoded = ''] = authorization.split(/ +/);
  if (scheme.toLowerCase() === 'bearer') return { name: '', password: encoded };
  const text = Buffer.from(encoded, 'base64').toString('utf8');
  const colon = text.indexOf(':');
  if (scheme.toLowerCase() !== 'basic' || colon === -1) return null;
  return { name: text.slice(0, colon), password: text.slice(colon + 1) };
}
