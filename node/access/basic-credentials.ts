/** Reads the header `Authorization` of HTTP Basic authentication (RFC 7617). */

export interface Credentials {
  readonly name: string;
  readonly password: string;
}

/** Returns null if the header is missing or is not Basic authentication. */
export function basicCredentials(authorization: string | undefined): Credentials | null {
  const encoded = /^basic +([A-Za-z0-9+/=]+)$/i.exec(authorization ?? '')?.[1];
  if (encoded === undefined) return null;
  const text = Buffer.from(encoded, 'base64').toString('utf8');
  const colon = text.indexOf(':');
  return colon < 0 ? null : { name: text.slice(0, colon), password: text.slice(colon + 1) };
}
