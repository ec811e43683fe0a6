/** The metrics of third parties never break a scrape. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Metric, Plugin } from '../../node/plugin-api/index.ts';
import { startHosted } from './hosted.ts';

const valid: Metric = {
  name: 'shop_orders',
  type: 'counter',
  help: 'Orders\nby \\ kind',
  samples: [
    { labels: {}, value: 1 },
    { labels: { kind: 'a"b\\c\nd' }, value: 2 },
  ],
};
const lines = (name: string): string =>
  `# HELP ${name} Orders by   kind\n# TYPE ${name} counter\n${name} 1\n${name}{kind="a\\"b\\\\c\\nd"} 2\n`;
const changed = (changes: object) => () => [{ ...valid, name: 'bad_one', ...changes }];

const mistakes: readonly (readonly [read: () => unknown, reason: string])[] = [
  [() => assert.fail('no database'), 'no database'],
  [() => Promise.reject(new Error('later')), 'its function: expected an array as the result'],
  [changed({ name: 'bad one' }), 'bad one: expected a name of letters, digits and underscores'],
  [changed({ name: 'rabbitmq_queues' }), 'rabbitmq_queues: expected a prefix that Warren does not use'],
  [changed({ name: 'shop_orders' }), 'shop_orders: expected a name that no other metric has'],
  [changed({ type: 'meter' }), 'bad_one: expected one of the types counter, gauge, untyped, histogram, summary'],
  [changed({ type: 'histogram' }), "bad_one: expected one of the suffixes '_bucket', '_sum', '_count'"],
  [changed({ samples: [{ value: '1' }] }), 'bad_one: expected numbers as values'],
  [changed({ samples: [{ value: 1 }, { value: 2 }] }), 'bad_one: expected different labels in each sample'],
  [
    changed({ samples: [{ labels: { 'a-b': '' }, value: 1 }] }),
    'bad_one: expected labels with valid names and strings as values',
  ],
  [
    changed({ samples: Array.from({ length: 10_001 }, (_, id) => ({ labels: { id: `${id}` }, value: 1 })) }),
    'samples: expected at most 10000',
  ],
];

test('all endpoints have the valid families of a plugin, and the log names each invalid one once', async (t) => {
  const plugin: Plugin = {
    name: 'shop',
    api: 1,
    start(host) {
      host.metrics('shop', () => [valid]);
      for (const [index, [read]] of mistakes.entries()) host.metrics(`family${index}`, read as () => never);
      assert.throws(() => host.metrics('shop', () => []), /metrics 'shop': expected an unused name/);
    },
  };
  const config = { 'prometheus.tcp.port': 0, 'prometheus.tcp.ip': '127.0.0.1' };
  const { node, control, logged } = await startHosted(t, { plugins: [plugin], config });
  const scrape = async (path: string) =>
    (await fetch(`http://127.0.0.1:${node.ports.prometheus}/metrics${path}`)).text();

  for (const path of ['', '/per-object', '/detailed?family=shop&family=family0&family=family4']) {
    const text = await scrape(path);
    assert.ok(text.includes(lines(path.startsWith('/detailed') ? 'shop_detailed_orders' : 'shop_orders')), path);
    assert.equal(text.match(/^# TYPE (shop|bad)/gm)?.length, 1, path);
    assert.match(text, /^telemetry_scrape_size_bytes_count/m, 'the scrape is complete');
  }
  assert.deepEqual(
    logged,
    mistakes.map(([, reason], index) => `the metric family family${index} is left out: ${reason}`),
  );
  await control('plugins disable shop');
  assert.doesNotMatch(await scrape(''), /shop_orders/);
});
