/**
 * Password hashes in RabbitMQ's format, so that users can be imported and exported: base64(salt + digest). The digest is
 * hash(salt + password), or PBKDF2-HMAC-SHA256, which takes about 0.1 s in the thread pool.
 *
 * Source: RabbitMQ's documentation of password hashing; the example in it is the test. RabbitMQ 4.4 for PBKDF2.
 */
import { hash, pbkdf2, randomBytes, timingSafeEqual } from 'node:crypto';
import { once } from 'node:events';
import { promisify } from 'node:util';
import { Worker } from 'node:worker_threads';
import { PBKDF2_ALGORITHM } from '../../cluster/metadata/definitions.ts';

const SALT_BYTES = 4;
const PBKDF2 = { saltBytes: 16, digestBytes: 32, rounds: 600_000 };

/** The quick algorithms, by RabbitMQ's names. */
const algorithms: ReadonlyMap<string, { readonly hash: string; readonly digestBytes: number }> = new Map([
  ['rabbit_password_hashing_sha256', { hash: 'sha256', digestBytes: 32 }],
  ['rabbit_password_hashing_sha512', { hash: 'sha512', digestBytes: 64 }],
  ['rabbit_password_hashing_md5', { hash: 'md5', digestBytes: 16 }],
]);

export const DEFAULT_HASHING_ALGORITHM = 'rabbit_password_hashing_sha256';

/** Passwords of unknown users are compared with this hash, so that the time does not reveal whether a user exists. */
const NOBODYS_HASH = Buffer.alloc(SALT_BYTES + 32, 0x5a);

/** The program of `digestInOwnThread`. */
const DIGEST_PROGRAM = `
  const { parentPort, workerData } = require('node:worker_threads');
  parentPort.postMessage(require('node:crypto').pbkdf2Sync(...workerData));`;

/** The thread pool computes one slow digest at a time, because the disk needs its other threads. */
let lastSlowDigest: Promise<unknown> = Promise.resolve();

export function isHashingAlgorithm(name: string): boolean {
  return hashBytesOf(name) !== null;
}

/** Returns the size of salt and digest, or null for an unknown algorithm. */
function hashBytesOf(algorithm: string): number | null {
  const known = algorithms.get(algorithm);
  if (known !== undefined) return SALT_BYTES + known.digestBytes;
  return algorithm === PBKDF2_ALGORITHM ? PBKDF2.saltBytes + PBKDF2.digestBytes : null;
}

/** A password as it is stored in the metadata. */
export interface PasswordHash {
  readonly passwordHash: string;
  readonly hashingAlgorithm: string;
}

/** @param configured the algorithm of the configuration; null: the default */
export async function newPasswordHash(password: string, configured: string | null): Promise<PasswordHash> {
  const hashingAlgorithm = configured ?? DEFAULT_HASHING_ALGORITHM;
  if (hashingAlgorithm !== PBKDF2_ALGORITHM) {
    return { passwordHash: hashPassword(password, randomBytes(SALT_BYTES), hashingAlgorithm), hashingAlgorithm };
  }
  const salt = randomBytes(PBKDF2.saltBytes);
  return {
    passwordHash: Buffer.concat([salt, await digestInPool(salt, password)]).toString('base64'),
    hashingAlgorithm,
  };
}

/** @throws RangeError unless the algorithm is a quick one */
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

export function digestInPool(salt: Buffer, password: string): Promise<Buffer> {
  const result = lastSlowDigest.then(() =>
    promisify(pbkdf2)(password, salt, PBKDF2.rounds, PBKDF2.digestBytes, 'sha256'),
  );
  lastSlowDigest = Promise.allSettled([result]);
  return result;
}

/** Like `digestInPool`, without waiting for other digests. Starting the thread costs about a quarter of a digest. */
export async function digestInOwnThread(salt: Buffer, password: string): Promise<Buffer> {
  const workerData = [password, Uint8Array.from(salt), PBKDF2.rounds, PBKDF2.digestBytes, 'sha256'];
  try {
    const [bytes] = await once(
      new Worker(DIGEST_PROGRAM, { eval: true, workerData, execArgv: [], env: {} }),
      'message',
    );
    return Buffer.from(bytes);
  } catch {
    return digestInPool(salt, password); // a fault: the process may not start a further thread
  }
}

/**
 * Compares a password with a hash in constant time. An empty password, a hash of the wrong length and an unknown
 * algorithm never match.
 */
export async function isPasswordOf(
  password: string,
  passwordHash: string,
  algorithm: string,
  slowDigest = digestInPool,
): Promise<boolean> {
  const stored = Buffer.from(passwordHash, 'base64');
  if (password === '' || stored.length !== hashBytesOf(algorithm)) {
    compareWithNobody(password);
    return false;
  }
  const quick = algorithms.get(algorithm);
  const salt = stored.subarray(0, quick === undefined ? PBKDF2.saltBytes : SALT_BYTES);
  const found = quick === undefined ? await slowDigest(salt, password) : digest(quick.hash, salt, password);
  return timingSafeEqual(found, stored.subarray(salt.length));
}

/**
 * Returns why no password can match this hash, or null if it is valid. An empty hash is valid: it disables the
 * password.
 */
export function hashMistake(passwordHash: string, algorithm: string): string | null {
  const expected = hashBytesOf(algorithm);
  if (expected === null) {
    return `hashing_algorithm '${algorithm}': expected ${[...algorithms.keys(), PBKDF2_ALGORITHM].join(', ')}`;
  }
  if (passwordHash === '') return null;
  if (!/^[A-Za-z0-9+/]+={0,2}$/.test(passwordHash)) return `password_hash: expected base64 of ${expected} bytes`;
  const { length } = Buffer.from(passwordHash, 'base64');
  return length === expected ? null : `password_hash: expected base64 of ${expected} bytes, found ${length} bytes`;
}

/** Compares the password with a dummy hash, so that the login of an unknown user takes as long as any other. */
export function compareWithNobody(password: string): void {
  const salt = NOBODYS_HASH.subarray(0, SALT_BYTES);
  timingSafeEqual(digest('sha256', salt, password), NOBODYS_HASH.subarray(SALT_BYTES));
}
