/**
 * Caches answers for a short time, so that identical requests from many dashboards are computed once. A request that
 * arrives during the computation waits for its result.
 */
/** An answer is kept 400 times as long as it took to make, within these limits. */
const LIFETIME_FACTOR = 400;
const LIFETIME_MS_MIN = 1000;
const LIFETIME_MS_MAX = 5000;
export const SHARED_BYTES_MAX = 16 * 1024 * 1024;
const ENTRIES_MAX = 200;

export interface CompleteAnswer {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Buffer;
}

/**
 * Thrown if an answer is too large to cache. It must then be streamed to each client, so that it is never in memory as
 * a whole.
 */
export class TooLargeToShare extends Error {}

interface Entry {
  readonly answer: Promise<CompleteAnswer>;
  /** The generation at the time of the request. */
  readonly generation: number;
  endsMs: number;
  bytes: number;
}

export class SharedAnswers {
  private readonly entries = new Map<string, Entry>();
  /** The fresh answers that are being made, each with the answer that follows it if a request waits for one. */
  private readonly making = new Map<string, { readonly ended: Promise<void>; next: Promise<CompleteAnswer> | null }>();
  private readonly nowMs: () => number;
  private bytes = 0;

  constructor(nowMs: () => number) {
    this.nowMs = nowMs;
  }

  /**
   * Returns the kept answer, or makes one.
   * @param key names the request and everything on which its answer depends
   * @param generation increases with each change after which an older answer would be wrong
   */
  get(key: string, generation: number, make: () => Promise<CompleteAnswer>): Promise<CompleteAnswer> {
    const nowMs = this.nowMs();
    const kept = this.entries.get(key);
    if (kept !== undefined && kept.generation === generation && nowMs < kept.endsMs) return kept.answer;
    this.drop(key);
    const entry: Entry = { answer: make(), generation, endsMs: Infinity, bytes: 0 };
    this.entries.set(key, entry);
    entry.answer.then(
      ({ body }) => {
        if (this.entries.get(key) !== entry) return;
        const madeMs = this.nowMs();
        entry.endsMs =
          madeMs + Math.min(LIFETIME_MS_MAX, Math.max(LIFETIME_MS_MIN, (madeMs - nowMs) * LIFETIME_FACTOR));
        entry.bytes = body.length;
        this.bytes += body.length;
        this.makeRoom();
      },
      () => {
        if (this.entries.get(key) === entry) this.drop(key); // each waiting request reports the error
      },
    );
    return entry.answer;
  }

  /** Returns an answer that is begun after this call. Only one answer for a key is made at a time. */
  fresh(key: string, make: () => Promise<CompleteAnswer>): Promise<CompleteAnswer> {
    const current = this.making.get(key);
    if (current !== undefined) {
      current.next ??= current.ended.then(() => this.fresh(key, make));
      return current.next;
    }
    const answer = make();
    const end = (): void => void this.making.delete(key);
    this.making.set(key, { ended: answer.then(end, end), next: null });
    return answer;
  }

  private makeRoom(): void {
    const nowMs = this.nowMs();
    for (const [key, { endsMs }] of this.entries) {
      if (nowMs >= endsMs || this.bytes > SHARED_BYTES_MAX || this.entries.size > ENTRIES_MAX) this.drop(key);
    }
  }

  private drop(key: string): void {
    this.bytes -= this.entries.get(key)?.bytes ?? 0;
    this.entries.delete(key);
  }
}
