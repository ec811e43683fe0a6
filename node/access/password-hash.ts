/**
 * Password hashes in RabbitMQ's format, so that users can be imported and
 * exported: base64(salt of 4 bytes + hash(salt + password)).
 *
 * Source: RabbitMQ's documentation of password hashing; the example in it is
 * the test.
 */
import { hash, randomBytes, timingSafeEqual } from 'node:crypto';

const SALT_BYTES = 4;

/** RabbitMQ's names of the algorithms. */
const algorithms: ReadonlyMap<string, { readonly hash: string; readonly digestBytes: number }> = new Map([
  ['rabbit_password_hashing_sha256', { hash: 'sha256', digestBytes: 32 }],
  ['rabbit_password_hashing_sha512', { hash: 'sha512', digestBytes: 64 }],
  ['rabbit_password_hashing_md5', { hash: 'md5', digestBytes: 16 }],
]);

export const DEFAULT_HASHING_ALGORITHM = 'rabbit_password_hashing_sha256';

/** Passwords of unknown users are compared with this hash, so that the time does not reveal whether a user exists. */
const NOBODYS_HASH = Buffer.alloc(SALT_BYTES + 32, 0x5a);

export function isHashingAlgorithm(name: string): boolean {
  return algorithms.has(name);
}

/** A password as it is stored in the metadata. */
export interface PasswordHash {
  readonly passwordHash: string;
  readonly hashingAlgorithm: string;
}

/** @param configured the algorithm of the configuration; null: the default */
export function newPasswordHash(password: string, configured: string | null): PasswordHash {
  const hashingAlgorithm = configured ?? DEFAULT_HASHING_ALGORITHM;
  return { passwordHash: hashPassword(password, randomBytes(SALT_BYTES), hashingAlgorithm), hashingAlgorithm };
}

/** @throws RangeError when RabbitMQ knows no such algorithm. */
export function hashPassword(
  password: string,
  salt: Buffer = randomBytes(SALT_BYTES),
  algorithm: string = DEFAULT_HASHING_ALGORITHM,
): string {
  const known = algorithms.get(algorithm);
  if (known === undefined)
    throw new RangeError(`no hashing algorithm '${algorithm}'; known: ${[...algorithms.keys()].join(', ')}`);
  return Buffer.concat([salt, digest(known.hash, salt, password)]).toString('base64');
}

function digest(algorithm: string, salt: Buffer, password: string): Buffer {
  return hash(algorithm, Buffer.concat([salt, Buffer.from(password, 'utf8')]), 'buffer');
}

/**
 * Compares a password with a hash in constant time. An empty password, a hash of the wrong length and an unknown
 * algorithm never match.
 */
export function isPasswordOf(password: string, passwordHash: string, algorithm: string): boolean {
  const known = algorithms.get(algorithm);
  const stored = Buffer.from(passwordHash, 'base64');
  if (known === undefined || password === '' || stored.length !== SALT_BYTES + known.digestBytes) {
    compareWithNobody(password);
    return false;
  }
  const salt = stored.subarray(0, SALT_BYTES);
  return timingSafeEqual(digest(known.hash, salt, password), stored.subarray(SALT_BYTES));
}

/**
 * Returns why no password can match this hash, or null if it is valid. An empty hash is valid: it disables the
 * password.
 */
export function hashMistake(passwordHash: string, algorithm: string): string | null {
  const known = algorithms.get(algorithm);
  if (known === undefined) {
    return `hashing_algorithm '${algorithm}': expected ${[...algorithms.keys()].join(', ')}`;
  }
  if (passwordHash === '') return null;
  const expected = SALT_BYTES + known.digestBytes;
  if (!/^[A-Za-z0-9+/]+={0,2}$/.test(passwordHash)) return `password_hash: expected base64 of ${expected} bytes`;
  const { length } = Buffer.from(passwordHash, 'base64');
  return length === expected ? null : `password_hash: expected base64 of ${expected} bytes, found ${length} bytes`;
}

/** Compares the password with a dummy hash, so that the login of an unknown user takes as long as any other. */
export function compareWithNobody(password: string): void {
  const salt = NOBODYS_HASH.subarray(0, SALT_BYTES);
  timingSafeEqual(digest('sha256', salt, password), NOBODYS_HASH.subarray(SALT_BYTES));
}
