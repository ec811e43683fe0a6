/**
 * The records by which warrenctl finds the nodes of this machine, instead of Erlang's epmd. A process writes its record
 * to its data directory, and to a private folder of its user in the temporary directory.
 *
 * A killed process leaves its record behind, and another node may get its port. warrenctl therefore compares
 * `instanceId` with that of the process that answers.
 */
import { lstatSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

export const RECORD_FILE_NAME = 'admin-node.json';

export interface NodeRecord {
  readonly name: string;
  /** HOST:PORT of the admin service. */
  readonly address: string;
  readonly instanceId: string;
  /** An absolute path. An ephemeral node does not create it. */
  readonly dataDir: string;
  /** An absolute path, or '' if the cookie is not in a file. */
  readonly cookieFile: string;
}

/** Parses a record. Returns null for an incomplete record. */
export function parseRecord(text: string): NodeRecord | null {
  try {
    const { name, address, instanceId, dataDir, cookieFile } = JSON.parse(text);
    const record = { name, address, instanceId, dataDir, cookieFile };
    return Object.values(record).every((value) => typeof value === 'string') ? record : null;
  } catch {
    return null; // expected: the file is being written
  }
}

/**
 * Adds this process to the user's folder, and removes the records of processes that have ended.
 * @returns the path of the record
 * @throws Error
 */
export function registerNode(record: NodeRecord): string {
  mkdirSync(userFolder(), { recursive: true, mode: 0o700 });
  for (const pid of registeredPids()) if (!isProcessRunning(pid)) rmSync(fileOf(pid), { force: true });
  writeFileSync(fileOf(process.pid), JSON.stringify(record));
  return fileOf(process.pid);
}

/** Returns the records of this user's running nodes. */
export function registeredNodes(): readonly NodeRecord[] {
  return orNone(registeredPids)
    .filter(isProcessRunning)
    .flatMap((pid) => orNone(() => [readFileSync(fileOf(pid), 'utf8')]))
    .flatMap((text) => parseRecord(text) ?? []);
}

/** Returns null unless `text` is a positive integer. */
export function parsePid(text: string): number | null {
  return /^[1-9]\d{0,8}$/.test(text.trim()) ? Number(text) : null;
}

export function isProcessRunning(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch (error) {
    // expected: the process has ended, or belongs to another user
    return error instanceof Error && 'code' in error && error.code === 'EPERM';
  }
}

/** @throws Error if the folder is missing, or if another user could have written to it */
function registeredPids(): readonly number[] {
  const folder = userFolder();
  const status = lstatSync(folder);
  const isPrivate = process.getuid === undefined || (status.uid === process.getuid() && (status.mode & 0o077) === 0);
  if (!status.isDirectory() || !isPrivate) throw new Error(`${folder}: expected a folder of this user with mode 0700`);
  return readdirSync(folder).flatMap((name) => parsePid(name) ?? []);
}

function userFolder(): string {
  return join(tmpdir(), `.warren-nodes-${process.getuid?.() ?? 'user'}`);
}

function fileOf(pid: number): string {
  return join(userFolder(), String(pid));
}

function orNone<T>(read: () => readonly T[]): readonly T[] {
  try {
    return read();
  } catch {
    return []; // expected: no node has run, or one has just stopped
  }
}
