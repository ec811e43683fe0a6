// Builds the manual into site/dist, with a search index for each part, and checks its links. With --serve, it then serves the
// site to this machine.
import { readFileSync, rmSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { extname, join } from 'node:path';
import Eleventy from '@11ty/eleventy';
import * as pagefind from 'pagefind';
import { exitWithUsage, readOptions } from '../deploy/tooling/options.mjs';
import { checkLinks } from './links.mjs';
import { addressOf, PARTS, partOf, readPages } from './pages.mjs';

const OUTPUT = join(import.meta.dirname, 'dist');
const TYPES = {
  '.html': 'text/html; charset=utf-8',
  '.css': 'text/css',
  '.js': 'text/javascript',
  '.svg': 'image/svg+xml',
  '.png': 'image/png',
};

const usage = `node site/main.mjs [--serve] [--port 8080]
Builds the manual into site/dist, and checks its links. With --serve, it also serves the site on localhost.`;
const options = readOptions(usage, { serve: { type: 'boolean' }, port: { type: 'string', default: '8080' } });
if (!/^\d+$/.test(options.port) || options.port > 65_535) exitWithUsage(`--port: expected a port number\n${usage}`);

process.chdir(import.meta.dirname);
rmSync(OUTPUT, { recursive: true, force: true });
await new Eleventy(undefined, undefined, { quietMode: true, configPath: 'eleventy.config.mjs' }).write();
await writeIndexes();
const { linkCount, broken } = checkLinks(OUTPUT);
for (const line of broken) console.error(`broken link in ${line}`);
console.log(`${linkCount} links checked, ${broken.length} broken`);
if (options.serve) serve(Number(options.port));
else if (broken.length > 0 || linkCount === 0) process.exitCode = 1;

async function writeIndexes() {
  const searched = [...readPages().pages].filter(([, page]) => page.isSearched).map(([path]) => path);
  for (const part of Object.values(PARTS)) {
    const { index } = succeeded(await pagefind.createIndex());
    for (const address of searched.filter((path) => partOf(path) === part).map(addressOf)) {
      const content = searchedText(address);
      succeeded(await index.addHTMLFile({ sourcePath: address.slice(part.folder.length), content }));
    }
    succeeded(await index.writeFiles({ outputPath: join(OUTPUT, part.folder, 'pagefind') }));
  }
  await pagefind.close();
}

/** The table of queue arguments has `max-length`, but many readers search for `x-max-length`. */
function searchedText(address) {
  const html = readFileSync(join(OUTPUT, address), 'utf8');
  if (address !== addressOf('docs/reference/queue-arguments.md')) return html;
  return html.replace(/<tr>\s*<td><code>([\w-]+)<\/code>/g, '$& (x-$1)');
}

/** Pagefind returns its errors instead of throwing them. */
function succeeded(reply) {
  if (reply.errors.length > 0) throw new Error(`pagefind: ${reply.errors.join('; ')}`);
  return reply;
}

/** Eleventy's own server would listen on all interfaces. */
function serve(port) {
  const server = createServer(async (request, response) => {
    // A parsed path has no `..`, and is not decoded, because no file has a special character in its name.
    const path = URL.parse(request.url, 'http://localhost')?.pathname.replace(/\/$/, '/index.html') ?? '';
    const body = await readFile(join(OUTPUT, path)).catch(() => null);
    if (body === null) response.writeHead(404).end('Not found\n');
    else response.writeHead(200, { 'content-type': TYPES[extname(path)] ?? 'application/octet-stream' }).end(body);
  });
  server.on('error', (error) => exitWithUsage(`${error.message}. Choose another port with --port.`));
  server.listen(port, '127.0.0.1', () => console.log(`The manual is at http://127.0.0.1:${server.address().port}/`));
}
