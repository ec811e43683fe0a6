/** The spans that a node sends to a mock collector. Stopping the node sends the spans that are still buffered. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import { type TestContext, test } from 'node:test';
import { type StartNodeOptions, startNode } from '../../../node/index.ts';
import { getOne, startMetricsNode } from '../prometheus/support/metrics-node.ts';
import { scrapeUntil } from '../prometheus/support/scrape.ts';

const TRACE = '4bf92f3577b34da6a3ce929d0e0e4736';
const PARENT = '00f067aa0ba902b7';
const traceparent = `00-${TRACE}-${PARENT}-01`;

interface WithAttributes {
  readonly attributes: readonly { key: string; value: Record<string, unknown> }[];
}
type TextField = 'traceId' | 'spanId' | 'parentSpanId' | 'name' | 'startTimeUnixNano' | 'endTimeUnixNano';
type SentSpan = WithAttributes & Record<TextField, string> & { status: object };
interface ResourceSpans {
  readonly resource: WithAttributes;
  readonly scopeSpans: readonly { spans: readonly SentSpan[] }[];
}

const attributesOf = ({ attributes }: WithAttributes) =>
  Object.fromEntries(attributes.map(({ key, value }) => [key, value]));

async function startWithCollector(context: TestContext, config: StartNodeOptions['config'] = {}, isBroken = false) {
  const requests: IncomingMessage[] = [];
  const received: ResourceSpans[] = [];
  const server = createServer(async (request, response) => {
    requests.push(request);
    received.push(...((await json(request)) as { resourceSpans: ResourceSpans[] }).resourceSpans);
    server.emit('spans');
    if (isBroken) response.destroy();
    else response.end('{}');
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const endpoint = `http://user:planted@127.0.0.1:${(server.address() as AddressInfo).port}?key=planted`;
  const started = await startMetricsNode(context, { config: { 'warren.otel.endpoint': endpoint, ...config } });
  context.after(() => server.close().closeAllConnections());
  const allSpans = () => received.flatMap(({ scopeSpans }) => scopeSpans.flatMap(({ spans }) => spans));
  /** Stops the node, and returns all spans when at least `count` have arrived. */
  const finish = async (count: number): Promise<SentSpan[]> => {
    await started.channel.waitForConfirms();
    await started.node.stop();
    while (allSpans().length < count) await once(server, 'spans', { signal: AbortSignal.timeout(60_000) });
    return allSpans();
  };
  return { ...started, requests, received, finish };
}

test("a message's steps become children of the publisher's span, and the message is unchanged", async (context) => {
  const config = { 'warren.otel.headers': 'x-api-key=a=b, x-team=shop', 'warren.otel.service_name': 'broker' };
  const { node, channel, requests, received, finish } = await startWithCollector(context, config);
  await channel.assertQueue('failed');
  await channel.assertQueue('orders', { deadLetterExchange: '', deadLetterRoutingKey: 'failed' });
  channel.sendToQueue('orders', Buffer.from('hello'), { headers: { traceparent }, messageId: 'm1' });
  await channel.waitForConfirms();
  const confirmedMs = performance.now();
  while (performance.now() < confirmedMs + 12) await channel.checkQueue('orders');
  const message = await getOne(channel, 'orders');
  assert.deepEqual(message.properties.headers, { traceparent });
  channel.reject(message, false);
  await new Promise((resolve) => channel.consume('failed', resolve, { noAck: true }));
  channel.publish('amq.direct', 'nowhere', Buffer.alloc(0), { headers: { traceparent } });

  const spans = await finish(5);
  assert.deepEqual(
    spans.map(({ name, status }) => [name, status]),
    [
      ['route amq.default', {}],
      ['deliver orders', {}],
      ['discard orders', { code: 2, message: 'rejected' }],
      ['deliver failed', {}],
      ['route amq.direct', { code: 2, message: 'unroutable' }],
    ],
  );
  for (const span of spans)
    assert.deepEqual([span.traceId, span.parentSpanId, span.spanId.length], [TRACE, PARENT, 16]);
  assert.equal(new Set(spans.map(({ spanId }) => spanId)).size, 5);
  const delivery = spans[1]!;
  assert.ok(BigInt(delivery.endTimeUnixNano) - BigInt(delivery.startTimeUnixNano) >= 10_000_000n);
  assert.deepEqual(attributesOf(delivery), {
    'messaging.system': { stringValue: 'rabbitmq' },
    'messaging.operation.name': { stringValue: 'deliver' },
    'messaging.destination.name': { stringValue: 'orders' },
    'messaging.rabbitmq.destination.routing_key': { stringValue: 'orders' },
    'messaging.message.id': { stringValue: 'm1' },
    'messaging.message.body.size': { intValue: '5' },
    'warren.vhost': { stringValue: '/' },
    'warren.redelivered': { boolValue: false },
  });
  const resource = attributesOf(received[0]!.resource);
  assert.deepEqual(resource['service.name'], { stringValue: 'broker' });
  assert.deepEqual(resource['service.instance.id'], { stringValue: node.name });
  const { url, headers } = requests[0]!;
  assert.deepEqual(
    [url, headers['content-type'], headers['x-api-key'], headers['x-team']],
    ['/v1/traces?key=planted', 'application/json', 'a=b', 'shop'],
  );
});

test('only a valid and sampled traceparent creates a span, and no header prevents a delivery', async (context) => {
  const { channel, finish } = await startWithCollector(context);
  const sampled = {
    text: traceparent,
    bytes: Buffer.from(traceparent),
    'other flags': `00-${TRACE}-${PARENT}-0b`,
    'later version': `01-${TRACE}-${PARENT}-01-more`,
  };
  const ignored = {
    'not sampled': `00-${TRACE}-${PARENT}-0a`,
    'invalid version': `ff-${TRACE}-${PARENT}-01`,
    'zero trace': `00-${'0'.repeat(32)}-${PARENT}-01`,
    'zero parent': `00-${TRACE}-${'0'.repeat(16)}-01`,
    'upper case': traceparent.toUpperCase(),
    'too long': `${traceparent}-more`,
    'too short': traceparent.slice(0, -1),
    nested: { traceparent },
    number: 1,
  };
  await channel.assertQueue('orders');
  const cases = Object.entries({ ...ignored, ...sampled });
  for (const [messageId, value] of cases) {
    channel.sendToQueue('orders', Buffer.alloc(0), { messageId, headers: { traceparent: value } });
  }
  assert.equal((await channel.checkQueue('orders')).messageCount, cases.length);
  const ids = (await finish(4)).map((span) => attributesOf(span)['messaging.message.id']?.['stringValue']);
  assert.deepEqual(ids, Object.keys(sampled));
});

test('the sample ratio selects traces by the end of their id', async (context) => {
  const { channel, finish } = await startWithCollector(context, { 'warren.otel.sample_ratio': 0.25 });
  for (const end of ['0000000', '3ffffff', '4000000', 'fffffff']) {
    channel.publish('', '', Buffer.alloc(0), { headers: { traceparent: `00-${end.padStart(32, 'f')}-${PARENT}-01` } });
  }
  assert.deepEqual(
    (await finish(2)).map(({ traceId }) => traceId.slice(-7)),
    ['0000000', '3ffffff'],
  );
});

test('a broken collector loses spans but no messages, and the warning contains no secret', async (context) => {
  const config = { 'warren.otel.max_buffered_spans': 4, 'warren.otel.headers': 'x-api-key=planted' };
  const { node, channel, admin } = await startWithCollector(context, config, true);
  const warningCount = admin.node.status().warnings.length;
  await channel.assertQueue('orders');
  for (let i = 0; i < 10; i++) channel.sendToQueue('orders', Buffer.alloc(0), { headers: { traceparent } });
  await scrapeUntil(node, {
    rabbitmq_queue_messages: 10,
    warren_spans_dropped_total: 6,
    warren_spans_exported_total: 0,
    warren_warnings: warningCount + 1,
  });
  const warnings = admin.node.status().warnings.join();
  assert.match(warnings, /spans are not exported: http:\/\/127\.0\.0\.1:\d+\/v1\/traces/);
  assert.doesNotMatch(warnings, /planted/);
});

test('an invalid endpoint or header is refused without showing its value', async () => {
  const config = { 'warren.otel.endpoint': 'planted', 'warren.otel.headers': 'a=planted\r\nb: c' };
  await assert.rejects(
    startNode({ config }),
    ({ message }: Error) => /http or https URL.*name=value/s.test(message) && !message.includes('planted'),
  );
});
