/**
 * Renders the contents of the OpenAPI document as one HTML page. The page has no scripts and loads no other files.
 * Its content security policy allows only its own style sheet, by hash.
 */
import { createHash } from 'node:crypto';
import type { Route } from '../../../http/route.ts';
import { DESCRIPTION, isList, LIST_PARAMETERS, resourceOf, TITLE, templateOf } from './document.ts';

const STYLE = `
:root { color-scheme: light dark; --line: #8884; }
body { margin: 0; display: flex; font: 15px/1.5 system-ui, sans-serif; }
nav { position: sticky; top: 0; flex: none; box-sizing: border-box; height: 100vh; padding: 1.5rem; overflow-y: auto; border-right: 1px solid var(--line); }
nav a { display: block; text-decoration: none; }
main { flex: 1; min-width: 0; max-width: 60rem; padding: 0 2rem 4rem; }
h2 { margin: 2.5rem 0 .5rem; }
h3 { display: flex; gap: .75rem; align-items: baseline; margin: 0; font-size: inherit; }
h3 code { flex: 1; overflow-wrap: anywhere; }
code { font: 14px ui-monospace, monospace; }
small { font-weight: normal; opacity: .75; }
article { padding: .75rem 0; border-top: 1px solid var(--line); }
article > p, article > table { margin: .25rem 0 0 4.75rem; }
th, td { padding: .1rem 1rem .1rem 0; text-align: left; vertical-align: baseline; }
th, td small { white-space: nowrap; }
.method { flex: none; width: 4rem; border-radius: 4px; color: white; font-size: 12px; text-align: center; }
.GET { background: #1d5fb4; } .PUT { background: #8a5a00; } .POST { background: #1a7340; } .DELETE { background: #b3261e; }
@media (max-width: 50rem) { nav { display: none; } main { padding: 0 1rem; } article > p, article > table { margin-left: 0; } th, td small { white-space: normal; } }
`;

const STYLE_HASH = createHash('sha256').update(STYLE).digest('base64');
export const PAGE_POLICY = `default-src 'none'; style-src 'sha256-${STYLE_HASH}'; frame-ancestors 'none'`;

export function referencePage(routes: readonly Route[]): string {
  const resources = [...new Set(routes.map(resourceOf))].sort();
  const section = (resource: string): string => {
    const own = routes.filter((route) => resourceOf(route) === resource);
    return `<h2 id="${escaped(resource)}">${escaped(resource)}</h2>\n${own.map(article).join('\n')}`;
  };
  return `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>${TITLE}</title>
<style>${STYLE}</style>
<nav>${resources
    .map(escaped)
    .map((resource) => `<a href="#${resource}">${resource}</a>`)
    .join('')}</nav>
<main>
<h1>${TITLE}</h1>
<p>${DESCRIPTION} Log in with HTTP basic authentication or an OAuth 2 token. Each route shows the user tag that it needs.
For tools, the same information is in the <a href="../api/openapi.json">OpenAPI document</a>.</p>
<h2 id="list-parameters">Parameters of lists</h2>
${table(queryRows(LIST_PARAMETERS))}
${resources.map(section).join('\n')}
</main>
</html>
`;
}

function article(route: Route): string {
  const { method, tag, summary, query = {}, body = {} } = route;
  const bodyRows = Object.entries(body).map(([name, { type, isRequired, text }]) =>
    row(name, `body, ${type}${isRequired === true ? ', required' : ''}`, text),
  );
  return `<article>
<h3><span class="method ${method}">${method}</span> <code>${escaped(templateOf(route))}</code> <small>${tag === 'any' ? 'any user' : (tag ?? 'no login')}</small></h3>
<p>${escaped(summary)}${isList(route) ? ' <a href="#list-parameters">Parameters of lists</a>' : ''}</p>
${table([...queryRows(query), ...bodyRows])}
</article>`;
}

function queryRows(parameters: Readonly<Record<string, string>>): readonly string[] {
  return Object.entries(parameters).map(([name, text]) => row(name, 'query', text));
}

function row(name: string, kind: string, text: string): string {
  return `<tr><th scope="row"><code>${escaped(name)}</code><td><small>${kind}</small><td>${escaped(text)}`;
}

function table(rows: readonly string[]): string {
  return rows.length === 0 ? '' : `<table>${rows.join('\n')}</table>`;
}

function escaped(text: string): string {
  return text.replace(/[&<>"]/g, (char) => `&#${char.charCodeAt(0)};`);
}
