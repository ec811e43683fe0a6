/** The releases in deploy/releases.json, the oldest first. RELEASING.md describes that file. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { repositoryRoot } from './repository-root.ts';

export const RELEASES: readonly {
  readonly version: string | null;
  readonly format: number;
  readonly commit: string;
}[] = JSON.parse(readFileSync(join(repositoryRoot, 'deploy/releases.json'), 'utf8'));
