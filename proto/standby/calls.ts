/**
 * The blocks that open and accompany a connection between two sites.
 *
 *   hello ->  <- welcome                                      wants: status
 *   hello ->  <- welcome, cursors                             wants: cursors
 *   hello ->  <- welcome;  follow ->  <- the rounds           wants: rounds
 *
 * During the rounds, each end sends `beat` every second.
 */
import type { Cursor, RoundHead, ScanRequest } from './blocks.ts';

export interface SiteNews {
  readonly version: number;
  readonly clusterId: string;
  readonly role: string;
  readonly generation: number;
  /** The cluster that this one has replaced, or null. */
  readonly predecessor: string | null;
  /** See `visitsIn` (cluster/metadata/site.ts). */
  readonly visits: number;
  readonly plugins: readonly string[];
  /** Of a standby. The lag is null until a round is complete. */
  readonly lagMs: number | null;
  readonly skippedCount: number;
}

export interface FollowRequest {
  /** Unique for each connection. */
  readonly id: string;
  readonly exclude: string | null;
  readonly timeMs: number;
  readonly streams: readonly (readonly [id: number, nextOffset: number])[];
}

export type CursorRows = readonly (readonly [queue: number, cursor: Cursor])[];

export type CallHead =
  | { readonly type: 'hello'; readonly site: SiteNews; readonly wants: 'status' | 'cursors' | 'rounds' }
  | { readonly type: 'welcome'; readonly site: SiteNews }
  /** Ends the connection. */
  | { readonly type: 'refused'; readonly reason: string }
  /** Null if the node does not have them, or they do not prove what the site has got. */
  | { readonly type: 'cursors'; readonly cursors: CursorRows | null }
  | ({ readonly type: 'follow' } & FollowRequest)
  | { readonly type: 'beat'; readonly timeMs: number }
  | { readonly type: 'scans'; readonly requests: readonly ScanRequest[] }
  /** Asks the first site to close for a switch. */
  | { readonly type: 'retire'; readonly acceptsLoss: boolean }
  | { readonly type: 'stays'; readonly reason: string };

export type LinkHead = CallHead | RoundHead;
