/**
 * Expands {username}, {vhost} and {client_id} in topic permissions. The values are escaped, so a client id `.*`, or a
 * user `a-z` within brackets, matches only itself.
 *
 * Source: RabbitMQ's topic authorisation, with stricter escaping.
 */
export interface TopicVariables {
  readonly username: string;
  readonly vhost: string;
  /** If null, the variable is not replaced. */
  readonly clientId: string | null;
}

export function expandVariables(pattern: string, variables: TopicVariables): string {
  return pattern.replace(/\{(username|vhost|client_id)\}/g, (written, name: string) => {
    if (name === 'username') return literal(variables.username);
    if (name === 'vhost') return literal(variables.vhost);
    return variables.clientId === null ? written : literal(variables.clientId);
  });
}

/**
 * Returns a pattern that matches exactly this text. Bytes are written as \x{..}, which works inside and outside of
 * brackets. The first byte is always escaped, so that it can't continue an escape sequence before it.
 */
export function literal(text: string): string {
  let escaped = '';
  for (const byte of Buffer.from(text, 'utf8')) {
    const isPlain = escaped !== '' && ((byte >= 0x61 && byte <= 0x7a) || (byte >= 0x41 && byte <= 0x5a));
    escaped += isPlain ? String.fromCharCode(byte) : `\\x{${byte.toString(16)}}`;
  }
  return escaped;
}
