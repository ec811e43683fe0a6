/**
 * Checks the passwords of logins against PBKDF2 hashes. The logins wait as they do for a login server. Results are
 * remembered, so that a crowd with one password, or a client of the HTTP API, costs one computation.
 */
import { hash, randomUUID } from 'node:crypto';
import { availableParallelism } from 'node:os';
import type { Clock } from '../../../proto/base/time/clock.ts';
import type { LoginTarget } from '../access.ts';
import { dropOldest } from '../drop-oldest.ts';
import { JSON_WEB_TOKEN } from '../login-limit.ts';
import { digestInOwnThread, digestInPool, isPasswordOf, type PasswordHash } from '../password-hash.ts';
import { RequestSlots } from '../request-slots.ts';

const RESULTS_MAX = 10_000;
/** The default of `handshake_timeout`. */
const WAIT_MS_MAX = 10_000;
/** Maximum number of concurrent computations. A thread takes about 10 MB. */
const THREADS_MAX = 16;

export class SlowPasswords {
  private readonly salt = randomUUID();
  /** By a salted hash of the stored hash and the password, so a changed password finds nothing. */
  private readonly results = new Map<string, boolean>();
  private readonly slots: RequestSlots;
  /** The running computations, by the same key. */
  private readonly running = new Map<string, Promise<boolean>>();

  /** @param coreCount all cores but one compute, so that the event loop keeps its own */
  constructor(clock: Pick<Clock, 'monotonicMs'>, coreCount = availableParallelism()) {
    const count = Math.max(1, Math.min(coreCount - 1, THREADS_MAX));
    this.slots = new RequestSlots(clock, { count, waitMsMax: WAIT_MS_MAX });
  }

  /** Returns null if the login did not get its turn. */
  async check(password: string, stored: PasswordHash, login: LoginTarget): Promise<boolean | null> {
    if (JSON_WEB_TOKEN.test(password)) return false; // the limit of guesses does not apply to tokens
    const key = hash('sha256', `${this.salt} ${stored.passwordHash} ${password}`, 'base64');
    const known = this.results.get(key);
    if (known !== undefined) return known;
    if ((await this.slots.take(login).catch(() => false)) === false) return this.results.get(key) ?? null;
    try {
      return await (this.results.get(key) ?? this.running.get(key) ?? this.compute(key, password, stored));
    } finally {
      this.slots.release();
    }
  }

  private async compute(key: string, password: string, stored: PasswordHash): Promise<boolean> {
    const slowDigest = this.running.size === 0 ? digestInPool : digestInOwnThread;
    const computation = isPasswordOf(password, stored.passwordHash, stored.hashingAlgorithm, slowDigest);
    this.running.set(key, computation);
    const isRight = await computation.finally(() => this.running.delete(key));
    dropOldest(this.results.set(key, isRight), RESULTS_MAX);
    return isRight;
  }
}
