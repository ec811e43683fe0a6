/**
 * Logs why there is no link with a node or address. A reason is logged once, not at every retry. It is logged again if
 * it changes, or after there was a link. The number of remembered nodes and addresses is limited.
 */
const PLACES_MAX = 256;

export type PeerLog = (level: 'debug' | 'info' | 'warn', text: string) => void;

export class RefusalLog {
  private readonly log: PeerLog;
  private readonly lastByPlace = new Map<string, string>();

  constructor(log: PeerLog) {
    this.log = log;
  }

  tell(level: 'info' | 'warn', place: string, text: string): void {
    if (this.lastByPlace.get(place) === text) return;
    this.lastByPlace.delete(place);
    this.lastByPlace.set(place, text);
    if (this.lastByPlace.size > PLACES_MAX) {
      for (const oldest of this.lastByPlace.keys()) {
        this.lastByPlace.delete(oldest);
        break;
      }
    }
    this.log(level, text);
  }

  /** Forgets the last logged reason for a node or address. Call it when there is a link. */
  forget(place: string): void {
    this.lastByPlace.delete(place);
  }
}
