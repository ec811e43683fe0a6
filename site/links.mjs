// Checks the links, anchors and images of the built site. It asks no other site.
import { existsSync, globSync, readFileSync } from 'node:fs';
import { join, posix } from 'node:path';

/** Returns the number of links, and a line for each broken one. */
export function checkLinks(folder) {
  const paths = globSync('**/*.html', { cwd: folder }).map((path) => path.replaceAll('\\', '/'));
  const pages = new Map(paths.map((path) => [path, readFileSync(join(folder, path), 'utf8')]));
  const exists = (path, anchor) =>
    anchor === undefined
      ? pages.has(path) || existsSync(join(folder, path))
      : pages.get(path)?.includes(` id="${anchor}"`);
  const broken = [];
  let linkCount = 0;
  for (const [from, html] of pages) {
    for (const [, link] of html.matchAll(/<[^<>]* (?:href|src)="(?![a-z]+:)([^"]*)"/g)) {
      const [file, anchor] = decodeURI(link).split('#');
      linkCount++;
      if (!exists(file === '' ? from : posix.join(posix.dirname(from), file), anchor)) broken.push(`${from}: ${link}`);
    }
  }
  return { linkCount, broken };
}
