/** Reads selected headers of a mail (RFC 5322), and decodes their encoded words (RFC 2047). Any input is accepted. */

/** Later headers are not found. */
const SEARCHED_BYTES_MAX = 64 * 1024;
const VALUE_CHARACTERS_MAX = 998;
/** Includes the space before a further encoded word, which is not part of the text. */
const ENCODED_WORD = /=\?([\w-]+)\?([bq])\?([^?\s]*)\?=(?:\s+(?==\?))?/gi;

/**
 * Returns the first value of each header. Names are spelled like `Reply-To`, so none can be a header that the broker
 * interprets, such as `CC` or `x-delay`.
 * @param names in lower case
 */
export function headersOf(mail: Buffer, names: readonly string[]): Record<string, string> {
  const [head = ''] = mail.toString('utf8', 0, SEARCHED_BYTES_MAX).split(/(?:^|\n)\r?\n/, 1);
  const headers: Record<string, string> = {};
  for (const field of head.split(/\n(?![ \t])/)) {
    const name = field.substring(0, field.indexOf(':')).toLowerCase();
    if (!names.includes(name)) continue;
    headers[name.replace(/\b[a-z]/g, (letter) => letter.toUpperCase())] ??= field
      .slice(name.length + 1)
      .replace(/[\r\n]/g, '')
      .trim()
      .slice(0, VALUE_CHARACTERS_MAX)
      .replace(ENCODED_WORD, decodeWord)
      .replace(/\p{Cc}/gu, ' ');
  }
  return headers;
}

function decodeWord(word: string, charset: string, encoding: string, text: string): string {
  const bytes = encoding.toLowerCase() === 'b' ? Buffer.from(text, 'base64') : Buffer.from(unquoted(text), 'latin1');
  try {
    return new TextDecoder(charset).decode(bytes);
  } catch {
    return word; // the charset is unknown
  }
}

function unquoted(text: string): string {
  return text
    .replaceAll('_', ' ')
    .replace(/=([\da-f]{2})/gi, (_, hex) => String.fromCharCode(Number.parseInt(hex, 16)));
}
