/** Checks the links of installed documentation. */
import assert from 'node:assert/strict';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

/** Returns the relative links and images of the Markdown files below `folder` that lead to no file. */
export function brokenLinks(folder: string): readonly string[] {
  const links = readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .filter((page) => page.endsWith('.md') && !page.startsWith('node_modules'))
    .flatMap((page) =>
      [...readFileSync(join(folder, page), 'utf8').matchAll(/(?:\]\(|\bsrc=")([^)"#:\s]+)[)"#]/g)].map(
        ([, target]) => ({ page, target: target! }),
      ),
    );
  assert.ok(links.length >= 100, `${links.length} links checked, expected at least 100`);
  return links
    .filter(({ page, target }) => !existsSync(join(folder, dirname(page), target)))
    .map(({ page, target }) => `${page}: ${target}`);
}
