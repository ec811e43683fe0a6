/** Scrapes a node and parses the text strictly: a malformed line, a duplicate series or a split metric fails the test. */
import assert from 'node:assert/strict';
import { WAIT_MS_MAX } from '../../../support/wait-for.ts';

type Labels = Readonly<Record<string, string>>;

export interface Series {
  /** The name in the TYPE line, without suffixes such as `_bucket`. */
  readonly metric: string;
  readonly name: string;
  readonly labels: Labels;
  readonly value: number;
}

const LABEL = /(\w+)="((?:[^"\\]|\\["\\n])*)",?/g;

export class Scrape {
  readonly types = new Map<string, string>();
  /** By name and labels. */
  readonly series = new Map<string, Series>();

  constructor(text: string) {
    let metric = '';
    for (const line of text.split('\n')) {
      if (line.startsWith('# TYPE ')) {
        const [, , name = '', type = ''] = line.split(' ');
        assert.ok(!this.types.has(name), `declared twice: ${name}`);
        this.types.set(name, type);
        metric = name;
      } else if (line !== '' && !line.startsWith('# HELP ')) {
        this.addSeries(metric, line);
      }
    }
  }

  /** Returns the series of this name that have these labels. */
  select(name: string, labels: Labels = {}): Series[] {
    const wanted = Object.entries(labels);
    return [...this.series.values()].filter(
      (one) => one.name === name && wanted.every(([key, value]) => one.labels[key] === value),
    );
  }

  /** Returns null if there is no such series. */
  sum(name: string, labels: Labels = {}): number | null {
    const found = this.select(name, labels);
    return found.length === 0 ? null : found.reduce((total, { value }) => total + value, 0);
  }

  /** Compares the sums of several metrics, whose names are the prefix and a key of `expected`. */
  assertSums(prefix: string, labels: Labels, expected: Readonly<Record<string, number | null>>): void {
    const actual = Object.keys(expected).map((name) => [name, this.sum(prefix + name, labels)]);
    assert.deepEqual(Object.fromEntries(actual), expected);
  }

  assertNoCounterBelow(earlier: Scrape): void {
    for (const [key, { metric, value }] of earlier.series) {
      if (!['counter', 'histogram'].includes(earlier.types.get(metric) ?? '')) continue;
      const later = this.series.get(key)?.value ?? -1;
      assert.ok(later >= value, `${key} fell from ${value} to ${later}`);
    }
  }

  private addSeries(metric: string, line: string): void {
    const [, key = '', name = '', pairs = '', value] = /^((\w+)(?:\{(.*)\})?) ([-+.\de]+|NaN)$/s.exec(line) ?? [];
    assert.ok(name.startsWith(metric) && pairs.replace(LABEL, '') === '', `malformed in ${metric}: ${line}`);
    assert.ok(!this.series.has(key), `duplicate: ${line}`);
    const labels = [...pairs.matchAll(LABEL)].map(([, label, text]) => [
      label,
      text!.replace(/\\(.)/g, (_, character) => (character === 'n' ? '\n' : character)),
    ]);
    this.series.set(key, { metric, name, labels: Object.fromEntries(labels), value: Number(value) });
  }
}

export interface ScrapedNode {
  readonly ports: { readonly prometheus: number | null };
}

export function urlOf({ ports }: ScrapedNode, path: string): string {
  assert.ok(ports.prometheus, 'the node has no Prometheus port');
  return `http://127.0.0.1:${ports.prometheus}${path}`;
}

export async function scrape(node: ScrapedNode, path = '/metrics'): Promise<Scrape> {
  const response = await fetch(urlOf(node, path));
  const text = await response.text();
  assert.equal(response.status, 200, text);
  assert.match(response.headers.get('content-type') ?? '', /^text\/plain; version=0\.0\.4/);
  return new Scrape(text);
}

/** Scrapes until the metrics have these sums. */
export async function scrapeUntil(
  node: ScrapedNode,
  expected: Readonly<Record<string, number | null>>,
  path = '/metrics',
): Promise<Scrape> {
  const untilMs = Date.now() + WAIT_MS_MAX;
  for (;;) {
    const scraped = await scrape(node, path);
    if (Object.entries(expected).every(([name, value]) => scraped.sum(name) === value)) return scraped;
    if (Date.now() > untilMs) scraped.assertSums('', {}, expected);
  }
}
