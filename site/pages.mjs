// Finds the pages of the site, their addresses and the two menus. A page is a Markdown file of docs/, or any text file or folder of
// the repository that a page links to. The menus come from docs/README.md, so the Markdown needs no front matter.
import { existsSync, globSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join, posix } from 'node:path';

export const repository = join(import.meta.dirname, '..');

const INDEX = 'docs/README.md';
/** The section of the index that belongs to the contributors' part. */
const CONTRIBUTORS_SECTION = 'Internals';
const FOR_CONTRIBUTORS = /^(docs\/(internals|decisions)\/|test\/|CONTRIBUTING\.md|RELEASING\.md)/;
const IMAGE = /\.(svg|png)$/;
const LINK = /\]\(([^)\s]+)\)/g;

/** The two parts. Each has its own folder, menu and search index. */
export const PARTS = {
  manual: { title: 'Manual', folder: '', home: 'README.md' },
  contributing: { title: 'Contributing', folder: 'contributing/', home: 'CONTRIBUTING.md' },
};

export function partOf(path) {
  return FOR_CONTRIBUTORS.test(path) ? PARTS.contributing : PARTS.manual;
}

/** Returns the address of a file of the repository, relative to the root of the site. */
export function addressOf(path) {
  const { folder, home } = partOf(path);
  if (path === home) return `${folder}index.html`;
  if (path === INDEX) return 'contents.html';
  const name = folder + path.replace(/^docs\//, '');
  return IMAGE.test(path) ? name : `${name.replace(/\.md$/, '')}.html`;
}

/** Returns the file and the anchor to which a link in the page `from` leads. Null for another site, or for the same page. */
export function targetOf(from, link) {
  if (/^([a-z]+:|#)/.test(link)) return null;
  const [file, anchor] = link.split(/(?=#)/);
  return { path: posix.join(posix.dirname(from), file).replace(/\/$/, ''), anchor: anchor ?? '' };
}

/** Returns the pages by their paths, and the paths of their images. A link to a missing file is left to the check of links. */
export function readPages() {
  const [pages, images] = [new Map(), []];
  const docs = globSync('docs/**/*.md', { cwd: repository }).map((path) => path.replaceAll('\\', '/'));
  // The loop also visits the paths that it adds.
  const paths = new Set([PARTS.manual.home, ...docs]);
  for (const path of paths) {
    if (!existsSync(join(repository, path))) continue;
    if (IMAGE.test(path)) {
      images.push(path);
      continue;
    }
    const page = readPage(path);
    pages.set(path, page);
    for (const linked of page.links) paths.add(linked);
  }
  return { pages, images };
}

function readPage(path) {
  const file = join(repository, path);
  if (statSync(file).isDirectory()) {
    const items = readdirSync(file).map((name) => `- [${name}](${posix.basename(path)}/${name})`);
    const markdown = `# ${path}\n\n${items.join('\n')}\n`;
    return { title: path, markdown, links: linksIn(path, markdown), isSearched: false };
  }
  const text = readFileSync(file, 'utf8');
  if (!path.endsWith('.md')) {
    return { title: path, markdown: `# ${path}\n\n~~~~~~\n${text}\n~~~~~~\n`, links: [], isSearched: false };
  }
  const title = /^# (.+)$/m.exec(text)?.[1].replaceAll('`', '') ?? path;
  // The changelog describes earlier versions, and the index repeats all titles. Both would hide the pages that a reader wants.
  const isSearched = path !== INDEX && path !== 'CHANGELOG.md';
  return { title, markdown: text.replace(/^<!--.*?-->$/gms, ''), links: linksIn(path, text), isSearched };
}

function linksIn(path, markdown) {
  return [...markdown.matchAll(LINK)].flatMap(([, link]) => targetOf(path, link)?.path ?? []);
}

/** Returns the sections of a part's menu, each with a title and the paths of its pages. A page is only in its first section. */
export function menuOf(part, pages) {
  const sections = pages
    .get(INDEX)
    .markdown.split(/^## /m)
    .slice(1)
    .map((text) => ({ title: text.slice(0, text.indexOf('\n')), paths: linksIn(INDEX, text) }));
  const decisions = 'docs/decisions/README.md';
  const all =
    part === PARTS.manual
      ? [
          { title: 'Overview', paths: [part.home, INDEX, 'CHANGELOG.md'] },
          ...sections.filter(({ title }) => title !== CONTRIBUTORS_SECTION),
        ]
      : [
          { title: 'The project', paths: [part.home, 'RELEASING.md'] },
          ...sections.filter(({ title }) => title === CONTRIBUTORS_SECTION),
          { title: 'Decisions', paths: pages.get(decisions).links },
        ];
  const seen = new Set();
  const isNew = (path) => pages.has(path) && partOf(path) === part && !seen.has(path) && seen.add(path);
  return all.map(({ title, paths }) => ({ title, paths: paths.filter(isNew) }));
}
