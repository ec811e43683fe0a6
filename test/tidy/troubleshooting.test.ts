/**
 * Checks that the page for troubleshooting matches the product: it lists each alert under its severity, and each error
 * text that it quotes is in the source.
 */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { parse } from 'yaml';
import { lowOn } from '../../node/broker/alarms/alarm-board.ts';
import { notFound } from '../../node/broker/base/names.ts';
import { repositoryRoot } from '../support/repository-root.ts';
import { rooms, sourcesBelow } from './sources.ts';

interface AlertGroup {
  readonly rules: readonly { readonly alert: string; readonly labels: { readonly severity: string } }[];
}

const read = (path: string): string => readFileSync(join(repositoryRoot, path), 'utf8');
const page = read('docs/operating/troubleshooting.md');

/** Returns the texts in backticks from the first column of the tables below a heading, including its subsections. */
function quotesBelow(heading: string): string[] {
  const [, rest] = page.split(`\n${heading}\n`);
  assert.ok(rest !== undefined, `the page lacks the heading ${heading}`);
  const [section] = rest.split(new RegExp(`^#{1,${heading.indexOf(' ')}} `, 'm'));
  const cells = section!.match(/^\|[^|]*/gm) ?? [];
  return cells.flatMap((cell) => [...cell.matchAll(/`([^`]+)`/g)].map(([, quote]) => quote!));
}

test('each alert has one row, under its severity, and no row names another alert', () => {
  const groups: readonly AlertGroup[] = parse(read('deploy/monitoring/alerts.yaml')).groups;
  const shipped = groups.flatMap(({ rules }) => rules).map(({ alert, labels }) => `${labels.severity} ${alert}`);
  const headings = { critical: 'Critical alerts', warning: 'Warning alerts', info: 'Alerts for information' };
  const listed = Object.entries(headings).flatMap(([severity, heading]) =>
    quotesBelow(`### ${heading}`).map((alert) => `${severity} ${alert}`),
  );
  assert.deepEqual(listed.toSorted(), shipped.toSorted());
});

test('each quoted error text is in the source, outside its comments', () => {
  // These texts are assembled from single words, so no line of the source has them.
  const assembled = [
    notFound('queue', 'orders', '/').message,
    notFound('exchange', 'orders', '/').message,
    lowOn((resource) => resource === 'memory'),
    lowOn((resource) => resource === 'disk'),
  ];
  const lines = sourcesBelow(rooms)
    .filter(({ path }) => !path.startsWith('node/plugins/'))
    .flatMap(({ text }) => text.split('\n'))
    .filter((line) => !/^\s*(\/\/|\/?\*)/.test(line));
  const texts = [...assembled, ...lines].join('\n');
  const isInSource = (quote: string): boolean =>
    new RegExp(quote.split('...').map(RegExp.escape).join('.+')).test(texts);
  const quotes = quotesBelow('## Error texts');
  assert.ok(quotes.length >= 30, `${quotes.length} checked, at least 30`);
  assert.deepEqual(
    quotes.filter((quote) => !isInSource(quote)),
    [],
  );
});
