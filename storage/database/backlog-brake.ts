/**
 * Keeps growing backlogs out of the commits while LevelDB's compactions lag. LevelDB would soon stop all writes until it
 * has caught up, and every queue of the node would wait for that. With the brake, only the publishers of these backlogs
 * wait.
 *
 * A brake lasts at most `BRAKE_MS_MAX`. The commit that follows has everything and goes to LevelDB, which reports a
 * failed compaction only to a write. This also limits how far a replica falls behind.
 *
 * Source: docs/decisions/0045-journal.md.
 */
import type { Patience } from './commit-gathering.ts';
import type { KeyValueDatabase } from './key-value.ts';

export const BRAKE_MS_MAX = 1000;

export interface Brakeable {
  /** True if the source adds to a backlog, and no other source depends on its writes. */
  readonly isGrowing?: boolean;
}

/** @param isOverdue true if the compactions still lag */
type OnEnd = (isOverdue: boolean) => void;

export class BacklogBrake {
  private readonly kv: Pick<KeyValueDatabase, 'isStopping'>;
  private readonly patience: Patience | null;
  private readonly onEnd: OnEnd;
  /** Null while nothing is held back. */
  private sinceMs: number | null = null;

  /** @param patience null: nothing is held back */
  constructor(kv: Pick<KeyValueDatabase, 'isStopping'>, patience: Patience | null, onEnd: OnEnd) {
    this.kv = kv;
    this.patience = patience;
    this.onEnd = onEnd;
  }

  /** Returns whether the next commit leaves out the growing ones of these sources. */
  isOn(sources: readonly Brakeable[]): boolean {
    if (this.patience === null || this.kv.isStopping !== true || !sources.some(isGrowing)) return false;
    if (this.sinceMs === null) {
      this.sinceMs = this.patience.nowMs();
      this.patience.pause(this.check);
    }
    return true;
  }

  private readonly check = (): void => {
    const isOverdue = this.patience!.nowMs() - this.sinceMs! >= BRAKE_MS_MAX;
    if (!isOverdue && this.kv.isStopping === true) {
      this.patience!.pause(this.check);
      return;
    }
    this.sinceMs = null;
    this.onEnd(isOverdue);
  };
}

export function isGrowing(source: Brakeable): boolean {
  return source.isGrowing === true;
}
