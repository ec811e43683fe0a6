/** Paging, sorting, filters and columns, on more queues than are read in one batch. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { listAnswer } from '../../../../node/http/list-query.ts';
import { amqpClient, PASSWORD, startWithUsers, valuesOf } from './support.ts';

test('lists of queues', async (context) => {
  const names = Array.from({ length: 600 }, (_, i) => `q${String((i * 7) % 600).padStart(3, '0')}`);
  const longName = `${'a'.repeat(200)}!`;
  const queue = (vhost: string, name: string) => ({ vhost, name, durable: true, auto_delete: false, arguments: {} });
  const { api, node } = await startWithUsers(context, {
    queues: [...names.map((name) => queue('v', name)), queue('other', longName)],
  });
  const { channel } = await amqpClient(node.ports.amqp, 'v');
  for (const name of ['q300', 'q300', 'q007']) channel.sendToQueue(name, Buffer.from('body'));
  await channel.waitForConfirms();
  const list = (query: string) => api.ok('GET', `/api/queues/v?${query}`);

  await context.test('are sorted and filtered before they are paged', async () => {
    assert.deepEqual(valuesOf(await list('name=ignored'), 'name'), [...names].sort());
    for (const [query, expected] of [
      ['page=2', ['q002', 'q003']],
      ['page=1&sort_reverse=true', ['q599', 'q598']],
      ['page=1&sort=name&sort_reverse=true', ['q599', 'q598']],
      ['page=300&sort=messages', ['q007', 'q300']],
      ['page=1&sort=message_stats.publish&sort_reverse=true', ['q300', 'q007']],
      ['page=2&sort=messages&sort_reverse=true', ['q599', 'q598']],
      ['page=2&sort=messages&sort_reverse=true&sort_stable=true', ['q000', 'q001']],
      ['page=1&sort=unknown', ['q000', 'q001']],
      ['page=1&name=Q12', ['q120', 'q121']],
      ['page=1&name=%5EQ.99&use_regex=true', ['q099', 'q199']],
      ['page=1&name=q.99', []],
    ] as const) {
      assert.deepEqual(valuesOf((await list(`${query}&page_size=2`)).items, 'name'), expected, query);
    }
  });

  await context.test('have counts, and only the selected columns', async () => {
    assert.deepEqual(
      await list('page=2&page_size=9&name=q30&sort_reverse=true&columns=messages,message_stats.publish,none'),
      {
        filtered_count: 10,
        item_count: 1,
        items: [{ messages: 2, message_stats: { publish: 2 } }],
        page: 2,
        page_count: 2,
        page_size: 9,
        total_count: 600,
      },
    );
    const plain = 'page=1&name=q300&columns=state,messages,message_stats&disable_stats=true';
    assert.deepEqual((await list(plain)).items, [{ state: 'running' }]);
    assert.deepEqual((await list(`${plain}&enable_queue_totals=true`)).items, [{ state: 'running', messages: 2 }]);
  });

  await context.test('have the totals of all rows that pass the filter', async () => {
    for (const [query, expected] of [
      ['totals=messages,message_stats.publish', { messages: 3, 'message_stats.publish': 3 }],
      ['totals=messages,messages&sort=messages&name=q3', { messages: 2 }],
      ['totals=name,unknown', { name: 0, unknown: 0 }],
      ['totals=messages&name=none', { messages: 0 }],
    ] as const) {
      assert.deepEqual((await list(`page=1&page_size=1&columns=name&${query}`)).totals, expected, query);
    }
    const { json } = await api.request('GET', `/api/queues/v?page=1&totals=${'a,'.repeat(100)}a`);
    assert.equal(json.reason, 'totals: expected at most 100 names');
  });

  await context.test('limit the work for patterns and histories', async () => {
    const history = 'page=1&lengths_age=499&lengths_incr=1&columns=name';
    assert.equal((await list(`${history}&page_size=100`)).item_count, 100);
    assert.match(
      (await api.request('GET', `/api/queues/v?${history}&page_size=101`)).json.reason,
      /at most 50000 samples/,
    );
    const { json } = await api.request(
      'GET',
      `/api/queues/other?page=1&use_regex=true&name=${encodeURIComponent('^(a+)+$')}`,
    );
    assert.ok(json.item_count === 0 || /too complex/.test(json.reason));
  });

  await context.test('show only the virtual hosts of the user, but the tag monitoring gets all totals', async () => {
    for (const [user, vhosts, count] of [
      ['plain', ['v'], 600],
      ['monitor', ['v'], 601],
    ] as const) {
      const client = api.as(user, PASSWORD);
      for (const kind of ['queues', 'exchanges', 'bindings']) {
        const listed = valuesOf(await client.ok('GET', `/api/${kind}?columns=vhost`), 'vhost');
        assert.deepEqual(
          ['other', 'v'].filter((vhost) => listed.includes(vhost)),
          vhosts,
        );
      }
      const overview = await client.ok('GET', '/api/overview');
      assert.deepEqual([overview.object_totals.queues, 'listeners' in overview], [count, user === 'monitor']);
    }
  });

  await context.test('show a change by an AMQP client at once', async () => {
    assert.equal((await list('page=1')).total_count, 600);
    await channel.deleteQueue('q000');
    assert.equal((await list('page=1')).total_count, 599);
  });
});

test('a list above 16 MiB is streamed, and a smaller one is buffered', async (context) => {
  const table = { note: 'a'.repeat(128_000) };
  const queues = Array.from({ length: 135 }, (_, i) => ({
    vhost: i < 5 ? 'other' : 'v',
    name: `q${i}`,
    durable: true,
    auto_delete: false,
    arguments: table,
  }));
  const { api } = await startWithUsers(context, { queues });
  for (const [path, count, hasLength] of [
    ['/api/queues/v', 130, true],
    ['/api/queues', 135, false],
  ] as const) {
    const { json, headers } = await api.request('GET', `${path}?columns=arguments`);
    assert.deepEqual([json.length, headers.has('content-length')], [count, hasLength]);
  }
});

test('only the rows of the page become complete objects', async () => {
  const completed: number[] = [];
  const complete = (rows: readonly number[]) => rows.map((row) => ({ count: completed.push(row) }));
  const rows = Array.from({ length: 10_000 }, (_, i) => i);
  await listAnswer(
    { rows, nameOf: String, valueOf: (row) => -row, complete },
    new URLSearchParams('page=2&page_size=2&sort=a'),
  );
  assert.deepEqual(completed, [9997, 9996]);
});
