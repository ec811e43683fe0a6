/** The node serves the files of the web UI without a login: compressed, cacheable, and with a strict policy. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startApiNode } from '../plugins/management/support/api.ts';

const COMPRESSED_BYTES_MAX = 150_000;

/** Returns the addresses of the files that the page links to. */
async function assetsOf(url: string): Promise<readonly URL[]> {
  const links = (await (await fetch(url)).text()).match(/(?<=(src|href)=")[^"]+/g) ?? [];
  assert.equal(links.length, 3);
  return links.map((link) => new URL(link, url));
}

test('the files of the web UI', async (context) => {
  const url = `http://127.0.0.1:${(await startApiNode(context)).api.port}/`;
  const assets = await assetsOf(url);

  await context.test('are smaller than 150 kB when compressed', async () => {
    let bytes = 0;
    for (const file of [url, ...assets]) {
      const response = await fetch(file);
      const plain = await fetch(file, { headers: { 'accept-encoding': 'identity' } });
      assert.deepEqual([response.status, plain.headers.get('content-encoding')], [200, null]);
      assert.equal(await response.text(), await plain.text());
      bytes += Number(response.headers.get('content-length') ?? Number.NaN);
    }
    assert.ok(bytes < COMPRESSED_BYTES_MAX, `${bytes} bytes`);
  });

  await context.test('are sent again only if they have changed', async () => {
    for (const file of assets) {
      const { status, headers } = await fetch(file, { method: 'HEAD', headers: { 'if-none-match': '"older"' } });
      const again = await fetch(file, { headers: { 'if-none-match': headers.get('etag')! } });
      assert.deepEqual([status, headers.get('cache-control'), again.status], [200, 'no-cache', 304]);
    }
  });

  await context.test('may use neither inline code nor other hosts', async () => {
    const policy = (await fetch(url)).headers.get('content-security-policy')!;
    assert.match(policy, /^default-src 'none'(; [a-z-]+ '(self|none)')+$/);
  });
});

test('the web UI follows management.path_prefix and management.csp.policy', async (context) => {
  const config = { 'management.path_prefix': '/mq', 'management.csp.policy': "default-src 'self'" };
  const { api } = await startApiNode(context, { config });
  const root = await fetch(`http://127.0.0.1:${api.port}/`, { redirect: 'manual' });
  assert.deepEqual([root.status, root.headers.get('location')], [301, '/mq/']);
  for (const path of ['/mq', '/mq/', '/mq/index.html']) {
    assert.equal((await api.request('GET', path)).headers.get('content-security-policy'), "default-src 'self'");
    for (const { pathname } of await assetsOf(`http://127.0.0.1:${api.port}${path}`)) await api.ok('GET', pathname);
  }
});
