/**
 * The random key of a session. Only the browser stores it, in its cookie. The cluster stores a hash of the key as the
 * id, and the credentials encrypted with the key (AES-256-GCM). A copy of the data directory therefore reveals no
 * password or token, and neither does the cookie.
 */
import { createCipheriv, createDecipheriv, hash, randomBytes } from 'node:crypto';
import type { Credentials } from '../../../access/authorization.ts';
import type { Grant } from './oauth-client.ts';

export interface SessionSecrets extends Credentials {
  /** Set if the node got the token from an OAuth 2 provider. */
  readonly grant: Grant | null;
}

const CIPHER = 'aes-256-gcm';
const KEY_BYTES = 32;
const NONCE_BYTES = 12;
const TAG_BYTES = 16;
/** The text is padded to a multiple of this length, which hides the length of a password. */
const BLOCK_CHARACTERS = 256;

export class SessionKey {
  readonly id: string;
  readonly #bytes: Buffer;

  private constructor(bytes: Buffer) {
    this.#bytes = bytes;
    this.id = hash('sha256', bytes, 'base64url');
  }

  static random(): SessionKey {
    return new SessionKey(randomBytes(KEY_BYTES));
  }

  static parse(text: string): SessionKey | null {
    const bytes = Buffer.from(text, 'base64url');
    return bytes.length === KEY_BYTES ? new SessionKey(bytes) : null;
  }

  expose(): string {
    return this.#bytes.toString('base64url');
  }

  seal(secrets: SessionSecrets): string {
    const text = JSON.stringify(secrets);
    const nonce = randomBytes(NONCE_BYTES);
    const cipher = createCipheriv(CIPHER, this.#bytes, nonce);
    const padded = text.padEnd(Math.ceil(text.length / BLOCK_CHARACTERS) * BLOCK_CHARACTERS);
    return Buffer.concat([nonce, cipher.update(padded), cipher.final(), cipher.getAuthTag()]).toString('base64');
  }

  /** @param sealed a result of `seal` with the same key */
  unseal(sealed: string): SessionSecrets {
    const bytes = Buffer.from(sealed, 'base64');
    const cipher = createDecipheriv(CIPHER, this.#bytes, bytes.subarray(0, NONCE_BYTES));
    cipher.setAuthTag(bytes.subarray(-TAG_BYTES));
    return JSON.parse(
      Buffer.concat([cipher.update(bytes.subarray(NONCE_BYTES, -TAG_BYTES)), cipher.final()]).toString(),
    );
  }
}
