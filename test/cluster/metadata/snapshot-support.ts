/** Encodes, decodes and installs snapshots in a single step. */
import type { Change } from '../../../cluster/metadata/definitions.ts';
import { rowsOf, type StoredRows } from '../../../cluster/metadata/snapshot.ts';
import { installRows } from '../../../cluster/metadata/snapshot-install.ts';
import { decodeSnapshot, encodeSnapshot } from '../../../cluster/metadata/snapshot-text.ts';
import type { MetadataState } from '../../../cluster/metadata/state.ts';

export function textOf(state: MetadataState): string {
  return Buffer.concat([...encodeSnapshot(rowsOf(state))]).toString();
}

export function rowsIn(text: string | readonly Uint8Array[]): StoredRows {
  return finish(decodeSnapshot(typeof text === 'string' ? [Buffer.from(text)] : text));
}

export function install(state: MetadataState, text: string): Change[] {
  finish(installRows(state, rowsIn(text)));
  return state.takeChanges();
}

function finish<T>(steps: Generator<undefined, T, undefined>): T {
  for (;;) {
    const next = steps.next();
    if (next.done === true) return next.value;
  }
}
