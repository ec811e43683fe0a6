/** Reads the signing keys of the configuration: PEM, JSON Web Keys, and the format of Cloud Foundry's UAA. */
import { createPublicKey, createSecretKey, type JsonWebKey, type KeyObject } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import type { NodeConfig } from '../../../config/config.ts';

/** Returns the keys by id. @throws Error for a key that can't be read */
export async function readStaticKeys(config: NodeConfig): Promise<ReadonlyMap<string, KeyObject>> {
  const keys = new Map<string, KeyObject>();
  const add = (id: string, text: string): void => {
    try {
      keys.set(id, parseKey(text.trim()));
    } catch {
      // A refusal. The message of the parser is dropped, because it may quote the key.
      throw new Error(
        `auth_oauth2.signing_keys.${id}: expected a public key or certificate in PEM format, or a JSON Web Key`,
      );
    }
  };
  for (const [id, key] of config.oauthInlineSigningKeys) add(id, key.expose());
  for (const [id, file] of config.oauthSigningKeyFiles) {
    const text = await readFile(file, 'utf8').catch((error: NodeJS.ErrnoException) => {
      throw new Error(`auth_oauth2.signing_keys.${id}: expected the path of a readable file (${error.code})`);
    });
    add(id, text);
  }
  return keys;
}

/** @throws Error, whose message may quote the key */
export function parseKey(text: string): KeyObject {
  if (!text.startsWith('{')) return createPublicKey(text.replace(/^[ \t]+/gm, ''));
  const key: JsonWebKey = JSON.parse(text);
  const { kty, k, value } = key;
  if (kty === 'oct' && k !== undefined) return createSecretKey(k, 'base64url');
  if (typeof value !== 'string') return createPublicKey({ key, format: 'jwk' });
  return kty === 'MAC' ? createSecretKey(value, 'utf8') : createPublicKey(value);
}
