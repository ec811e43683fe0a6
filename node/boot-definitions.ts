/**
 * Loads the definitions file at each start (`load_definitions`). The file is read before the metadata log starts,
 * because a new node creates no default user if the file defines users.
 */
import { readFile } from 'node:fs/promises';
import type { MetadataClient } from '../cluster/metadata-client.ts';
import type { QueuePlacement } from '../cluster/replicas/queue-placement.ts';
import { newPasswordHash } from './access/password-hash.ts';
import { MetadataDefinitionOperations } from './admin/definitions/definition-operations.ts';
import { usersIn } from './admin/definitions/reader.ts';
import type { NodeConfig } from './config/config.ts';
import { StartError } from './node-options.ts';

export interface BootDefinitions {
  readonly file: string;
  readonly text: string;
  /** Names of the users in it. */
  readonly users: readonly string[];
}

/** Reads the configured file. Returns null if none is configured. @throws StartError */
export async function readBootDefinitions(config: NodeConfig): Promise<BootDefinitions | null> {
  const file = config.definitionsFile;
  if (file === null) return null;
  try {
    const text = await readFile(file, 'utf8');
    return { file, text, users: usersIn(text) };
  } catch (error) {
    throw notImported(file, error);
  }
}

/** Imports the definitions atomically. @throws StartError */
export async function importBootDefinitions(
  { file, text }: BootDefinitions,
  config: NodeConfig,
  metadata: MetadataClient,
  nodeId: string,
  placement: QueuePlacement | null,
): Promise<void> {
  const hashPassword = (password: string) => newPasswordHash(password, config.passwordHashing);
  try {
    await new MetadataDefinitionOperations(metadata, nodeId, placement, hashPassword).import(text);
  } catch (error) {
    throw notImported(file, error);
  }
}

function notImported(file: string, error: unknown): StartError {
  const reason = error instanceof Error ? error.message : String(error);
  return new StartError(`definitions file ${file} was not imported: ${reason}`, error);
}
