/** Requests to a queue that wait until its leader has confirmed its leadership. */
import type { HolderId } from '../queue/queue.ts';

interface Parked {
  /** The holder for which the request was made, if any. */
  readonly holder: HolderId | null;
  readonly run: () => void;
}

export class ParkedQuestions {
  private parked: Parked[] = [];

  add(holder: HolderId | null, run: () => void): void {
    this.parked.push({ holder, run });
  }

  /** Drops the requests of a released holder, so that a waiting request cannot subscribe that holder later. */
  drop(holder: HolderId): void {
    if (this.parked.length > 0) this.parked = this.parked.filter((one) => one.holder !== holder);
  }

  runAll(): void {
    const { parked } = this;
    this.parked = [];
    for (const { run } of parked) run();
  }
}
