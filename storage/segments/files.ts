/**
 * The folder that holds the files of all streams, on disk or in memory, and the names of these files:
 *
 *   list                the streams that have files (stream-list.ts)
 *   ID.state            the state of one log, which lists its segments (log-state.ts)
 *   ID.new              the next state, while it is written
 *   ID.removed          the state of a log whose files are being deleted
 *   ID-SERIAL.segment   records (record.ts). The serial rises with each new segment of the store
 */

import type { ReadBuffers } from './read-buffers.ts';

export type Done = (error: Error | null) => void;

/** Callbacks never run inside the call. A read returns fewer bytes only at the end of the file. */
export interface Files {
  /** Names the folder in messages. */
  readonly path: string;
  /** The source of the memory that `read` returns. */
  readonly buffers?: ReadBuffers;
  /** Returns the size of each file. It blocks, so it is only for the start. */
  list(): ReadonlyMap<string, number>;
  /** Blocks too. */
  readNow(name: string, at: number, bytes: number): Buffer | Error;
  read(name: string, at: number, bytes: number, done: (result: Buffer | Error) => void): void;
  /** @param at 0 creates the file, or empties it first */
  write(name: string, at: number, buffers: readonly Buffer[], done: Done): void;
  /** @param name null syncs the folder, which makes created, renamed and removed names durable */
  sync(name: string | null, done: Done): void;
  /** Does nothing if the file does not exist. @param to null removes it */
  move(name: string, to: string | null, done: Done): void;
  /** Closes the file. An open file stays readable although somebody has deleted it. */
  forget?(name: string): void;
  /** Returns a number of 48 bits that clients cannot predict. */
  newMarker(): number;
}

export type StateKind = 'state' | 'new' | 'removed';

export function stateName(queueId: number, kind: StateKind = 'state'): string {
  return `${queueId}.${kind}`;
}

export function segmentName(queueId: number, serial: number): string {
  return `${queueId}-${serial}.segment`;
}

/** Returns null for a foreign file. The serial is null for the three kinds of state. */
export function parseName(name: string): { readonly queueId: number; readonly serial: number | null } | null {
  const match = /^(0|[1-9]\d{0,14})(?:-([1-9]\d{0,14})\.segment|\.state|\.new|\.removed)$/.exec(name);
  if (match === null) return null;
  return { queueId: Number(match[1]), serial: match[2] === undefined ? null : Number(match[2]) };
}
