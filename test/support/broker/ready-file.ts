/** Reads the file that a node writes for `--ready-file` when it serves clients. */
import { existsSync, readFileSync } from 'node:fs';
import type { NodePorts } from '../../../node/wiring/node-options.ts';

/** A test uses only the ports and the cookie that it has configured, so the type leaves out their nulls. */
export interface Ready {
  readonly pid: number;
  readonly nodeName: string;
  readonly cookieFile: string;
  readonly ports: Readonly<Record<keyof NodePorts, number>>;
}

/** Returns null if the file does not exist. A node writes it atomically. */
export function readyOf(readyFile: string): Ready | null {
  return existsSync(readyFile) ? JSON.parse(readFileSync(readyFile, 'utf8')) : null;
}
