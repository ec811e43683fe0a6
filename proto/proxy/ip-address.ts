/**
 * Converts IP addresses between bytes and text. Each address is written in exactly one way, so that access checks and
 * limits can compare the texts.
 *
 * Source: RFC 4291, section 2.2 (input); RFC 5952 (output).
 */
const IPV4_MAPPED_PREFIX = Buffer.from('00000000000000000000ffff', 'hex');

/** Returns 4 bytes, or null if the text is invalid. */
export function parseIpv4(text: string): Buffer | null {
  const parts = text.split('.');
  const isValid = parts.length === 4 && parts.every((part) => /^(0|[1-9]\d{0,2})$/.test(part) && Number(part) <= 255);
  return isValid ? Buffer.from(parts.map(Number)) : null;
}

/** Returns 16 bytes, or null if the text is invalid. */
export function parseIpv6(text: string): Buffer | null {
  const lastAt = text.lastIndexOf(':') + 1;
  const ipv4 = parseIpv4(text.slice(lastAt));
  const hex = ipv4 === null ? text : `${text.slice(0, lastAt)}${ipv4.toString('hex', 0, 2)}:${ipv4.toString('hex', 2)}`;
  const halves = hex.split('::').map((half) => (half === '' ? [] : half.split(':')));
  const [head = [], tail = []] = halves;
  const omitted = 8 - head.length - tail.length;
  const isComplete = halves.length === 2 ? omitted > 0 : halves.length === 1 && omitted === 0;
  if (!isComplete) return null;
  const groups = [...head, ...Array<string>(omitted).fill('0'), ...tail];
  if (!groups.every((group) => /^[0-9a-f]{1,4}$/i.test(group))) return null;
  return Buffer.from(groups.map((group) => group.padStart(4, '0')).join(''), 'hex');
}

/** Writes an address of 4 or 16 bytes. An IPv4-mapped address is written as IPv4. */
export function ipAddressText(address: Buffer): string {
  if (address.length === 4 || IPV4_MAPPED_PREFIX.equals(address.subarray(0, 12))) return address.subarray(-4).join('.');
  const groups = Array.from({ length: 8 }, (_, index) => address.readUInt16BE(2 * index).toString(16));
  const padded = `:${groups.join(':')}:`;
  const [longestZeros] = (padded.match(/:(0:){2,}/g) ?? []).sort((a, b) => b.length - a.length);
  const shortened = longestZeros === undefined ? padded : padded.replace(longestZeros, '::');
  return shortened.replace(/^:(?!:)|(?<!:):$/g, '');
}
