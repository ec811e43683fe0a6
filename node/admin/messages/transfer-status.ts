/** The progress of a transfer. The web UI imports this file, so it has no imports. */

export interface TransferStatus {
  readonly id: string;
  readonly node: string;
  /** Empty for warrenctl. */
  readonly user: string;
  readonly vhost: string;
  readonly queue: string;
  readonly action: 'copy' | 'move' | 'delete';
  readonly isDryRun: boolean;
  readonly state: 'running' | 'blocked' | 'finished' | 'cancelled' | 'failed';
  /** Why it is blocked or has failed, or which counted messages it could not take; otherwise empty. */
  readonly reason: string;
  readonly examined: number;
  readonly matched: number;
  /** The number of messages that matched, but were left in the source because no queue would receive them. */
  readonly unroutable: number;
  /** The number of dead letters that return with the name of their queue instead of their former routing key. */
  readonly readdressed: number;
  /** The number of copies that the target has confirmed. */
  readonly published: number;
  readonly removed: number;
  /** The copies that each queue has confirmed. One can have more than `published`, if another has refused some. */
  readonly targets: readonly { readonly queue: string; readonly published: number }[];
  /** The mark of the counted messages. Empty until the transfer has finished. */
  readonly until: string;
}

export function isActive({ state }: { readonly state?: unknown }): boolean {
  return state === 'running' || state === 'blocked';
}
