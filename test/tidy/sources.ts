/** Reads the TypeScript sources of the repository for the checks of this folder. */
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join, posix } from 'node:path';
import { repositoryRoot } from '../support/repository-root.ts';

export interface SourceFile {
  /** Relative to the repository, for example `storage/database/database.ts`. */
  readonly path: string;
  readonly text: string;
  /** The source text without comments and the contents of strings. */
  readonly code: string;
  readonly imports: readonly string[];
}

export type Import = readonly [from: string, to: string];

/** The folders with shipped code. Each one may import from the folders before it. */
export const rooms = ['proto', 'storage', 'cluster', 'node'] as const;

/** Accepted exceptions to the order of the folders in `storage/`. */
export const storageExceptions: ReadonlySet<string> = new Set([
  'storage/messages/level-message-store.ts -> storage/loss/accept-loss.ts',
  'storage/database/level-database.ts -> storage/level-files/orphans.ts',
]);

export function sourcesBelow(folders: readonly string[]): readonly SourceFile[] {
  return folders.flatMap(filesBelow).map(read);
}

/** Returns the imports of other files of the repository: values, types and `import()`. */
export function allImports({ path, imports }: SourceFile): readonly Import[] {
  return imports.filter((name) => name.startsWith('.')).map((name) => [path, posix.join(posix.dirname(path), name)]);
}

function filesBelow(folder: string): readonly string[] {
  const full = join(repositoryRoot, folder);
  if (!statSync(full, { throwIfNoEntry: false })?.isDirectory()) return [];
  return readdirSync(full, { recursive: true })
    .map((name) => posix.join(folder, String(name).replaceAll('\\', '/')))
    .filter((path) => /\.tsx?$/.test(path) && !path.endsWith('.generated.ts'));
}

function read(path: string): SourceFile {
  const text = readFileSync(join(repositoryRoot, path), 'utf8');
  const imports = [
    ...text.matchAll(
      /(?:^|\n)\s*(?:import|export)\b[^'"`;]*?from\s*'([^']+)'|import\(\s*'([^']+)'|\nimport\s*'([^']+)'/g,
    ),
  ];
  return { path, text, code: codeOf(text), imports: imports.map((match) => match[1] ?? match[2] ?? match[3]!) };
}

/** Blanks out comments and string contents. This is approximate, but sufficient to search for forbidden words. */
function codeOf(text: string): string {
  return text
    .replace(/\/\*[\s\S]*?\*\//g, '')
    .replace(/'(?:[^'\\\n]|\\.)*'/g, "''")
    .replace(/\/\/[^\n]*/g, '');
}
