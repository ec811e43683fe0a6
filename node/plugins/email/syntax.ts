/** The domains, addresses and header names that the plugin accepts: a subset of RFC 5321 that needs no quoting. */
import { domainToASCII } from 'node:url';

export const HEADER_NAME = /^[a-z][\w-]{0,75}$/i;
const MAILBOX = /^[\w!#$%&'*+/=?^`{|}~-]+(\.[\w!#$%&'*+/=?^`{|}~-]+)*$/;
const ADDRESS_BYTES_MAX = 254;

/** Returns a domain in lower-case ASCII, or null if it is invalid. */
export function domainOf(text: string): string | null {
  // The conversion would drop line breaks, and everything after a slash.
  const domain = /^[\p{L}\p{M}\p{N}.-]+$/u.test(text) ? domainToASCII(text) : '';
  return /^[a-z\d-]+(\.[a-z\d-]+)*$/.test(domain) ? domain : null;
}

/** Returns null unless the text is exactly one address, or a mailbox without a domain. */
export function addressOf(text: string, defaultDomain: string): string | null {
  const [mailbox = '', given = defaultDomain, ...rest] = text.split('@');
  const domain = domainOf(given);
  if (domain === null || rest.length > 0 || !MAILBOX.test(mailbox)) return null;
  const address = `${mailbox}@${domain}`;
  return address.length <= ADDRESS_BYTES_MAX ? address : null;
}
