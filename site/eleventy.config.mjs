// Gives Eleventy the pages, and makes their Markdown look as it does on GitHub: the same anchors, and working links between files.
import { readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import Slugger from 'github-slugger';
import { addressOf, menuOf, PARTS, partOf, readPages, repository, targetOf } from './pages.mjs';

export default function configure(eleventy) {
  const { pages, images } = readPages();
  const parts = Object.values(PARTS);
  const menus = new Map(parts.map((part) => [part, menuOf(part, pages)]));
  const { version } = JSON.parse(readFileSync(join(repository, 'package.json'), 'utf8'));
  for (const [path, { title, markdown, isSearched }] of pages) {
    const [address, part] = [addressOf(path), partOf(path)];
    const item = (to, text, isCurrent) => ({ href: hrefOf(path, to), title: text, isCurrent });
    const menu = menus.get(part).map((section) => ({
      title: section.title,
      items: section.paths.map((to) => item(to, pages.get(to).title, to === path)),
    }));
    eleventy.addTemplate(`${address}.md`, markdown, {
      layout: 'page.njk',
      permalink: address,
      source: path,
      root: '../'.repeat(address.split('/').length - 1) || './',
      tabs: parts.map((each) => item(each.home, each.title, each === part)),
      ...{ title, version, part, menu, isSearched },
    });
  }
  for (const path of images) eleventy.addPassthroughCopy({ [`../${path}`]: addressOf(path) });
  eleventy.addPassthroughCopy({ 'theme/style.css': 'style.css' });
  eleventy.addFilter('headings', headingsOf);
  eleventy.amendLibrary('md', (markdown) => {
    markdown.set({ html: false }).enable('code');
    markdown.core.ruler.push('repository', adaptTokens);
    markdown.renderer.rules.table_open = () => '<div class="table" tabindex="0"><table>\n';
    markdown.renderer.rules.table_close = () => '</table></div>\n';
  });
  return {
    dir: { input: 'theme', includes: '', output: 'dist' },
    templateFormats: ['md'],
    markdownTemplateEngine: false,
  };
}

/** Links are relative, so that the site works below any path. */
function hrefOf(from, to) {
  return posix.relative(posix.dirname(`/${addressOf(from)}`), `/${addressOf(to)}`);
}

/** Gives each heading its anchor, and replaces the paths of files by their addresses. */
function adaptTokens({ tokens, env }) {
  const slugger = new Slugger();
  for (const [index, token] of tokens.entries()) {
    if (token.type === 'heading_open') {
      token.attrSet('id', slugger.slug(tokens[index + 1].children.map(({ content }) => content).join('')));
    }
    for (const child of token.children ?? []) {
      const attribute = { link_open: 'href', image: 'src' }[child.type];
      const target = attribute && targetOf(env.source, child.attrGet(attribute));
      if (target) child.attrSet(attribute, hrefOf(env.source, target.path) + target.anchor);
    }
  }
}

function headingsOf(html) {
  const headings = html.matchAll(/<h2 id="([^"]+)">(.*?)<\/h2>/g);
  return Array.from(headings, ([, id, inner]) => ({ id, html: inner.replace(/<[^>]+>/g, '') }));
}
