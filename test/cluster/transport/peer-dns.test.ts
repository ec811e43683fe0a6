/**
 * Goal: repairing a link needs no DNS, and a node that has moved is still found.
 *
 * Method: node a dials a name with a resolver of the test. Each address of that name is a wire to some node, with the same
 * port on another loopback address. No node dials node a.
 */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import type { Resolve } from '../../../cluster/transport/peer/host-lookup.ts';
import { startNodes, TestNode, type TestNodeOptions, untilLinked } from './support/peer-nodes.ts';
import { Wire } from './support/wire.ts';

const options = { timeout: 30_000, skip: process.platform !== 'linux' && 'only Linux has several loopback addresses' };
const [OLD, NEW] = ['127.0.0.1', '127.0.0.2'];
const fails: Resolve = () => Promise.reject(new Error('EAI_AGAIN'));
const hangs: Resolve = () => new Promise(() => {});
const answers =
  (...ips: string[]): Resolve =>
  () =>
    Promise.resolve(ips);

async function dialing(context: TestContext, resolve: Resolve, timings: TestNodeOptions['timings'] = {}) {
  const dns = { resolve, lookups: 0 };
  const ask: Resolve = (host) => {
    dns.lookups++;
    return dns.resolve(host);
  };
  const a = new TestNode({ name: 'rabbit@a', nodeId: 'a'.repeat(32), resolve: ask, timings });
  const b = new TestNode({ name: 'rabbit@b', nodeId: 'b'.repeat(32) });
  await startNodes(context, a, b);
  const wireTo = async (node: TestNode, host: string, port: number): Promise<Wire> => {
    const wire = await Wire.to(node.links.port, { host, port });
    context.after(() => wire.close());
    return wire;
  };
  const wire = await wireTo(b, OLD, 0);
  a.links.setPeers([{ name: null, host: 'b.invalid', port: wire.port }]);
  const relinked = () => a.until(() => a.events.filter((event) => event.startsWith('up rabbit@b')).length === 2);
  return { a, b, dns, wire, relinked, place: (node: TestNode, host: string) => wireTo(node, host, wire.port) };
}

for (const [what, resolve] of [
  ['fails', fails],
  ['does not answer', hangs],
  ['names a wrong address', answers(NEW)],
] as const) {
  test(`a link is repaired while DNS ${what}`, options, async (context) => {
    const { a, b, dns, wire, relinked } = await dialing(context, answers(OLD));
    await untilLinked(a, b);
    dns.resolve = resolve;
    wire.cut();
    await relinked();
    assert.equal(a.links.addressOf(b.nodeId)?.host, OLD, 'the check of the port needs no DNS either');
  });
}

test('a node is found at its new address while an attempt at the old one gets no answer', options, async (context) => {
  const { a, b, dns, wire, relinked, place } = await dialing(context, answers(OLD));
  await untilLinked(a, b);
  await place(b, NEW);
  dns.resolve = (host) => {
    dns.resolve = answers(NEW);
    return fails(host);
  };
  wire.cut();
  wire.freeze();
  await relinked();
  assert.equal(a.links.addressOf(b.nodeId)?.host, NEW);
});

for (const [who, cookie] of [
  ['another member', 'cookie'],
  ['a node with another cookie', 'other'],
] as const) {
  test(`${who} that inherits the address of a node does not hide that node`, options, async (context) => {
    const { a, b, dns, wire, relinked, place } = await dialing(context, answers(OLD));
    const heir = new TestNode({ cookie });
    await startNodes(context, heir);
    await untilLinked(a, b);
    await place(b, NEW);
    dns.resolve = fails;
    await wire.close();
    const inherited = await place(heir, OLD);
    await new Promise((resolve) => {
      inherited.onPassing = resolve;
    });
    await inherited.untilOpen(0);
    dns.resolve = answers(NEW);
    await relinked();
    assert.equal(a.links.linkOf(heir.nodeId), 0);
  });
}

test('a name with several addresses leads to the one that answers', options, async (context) => {
  const { a, b } = await dialing(context, answers('::1', NEW, OLD));
  await untilLinked(a, b);
  assert.equal(a.links.addressOf(b.nodeId)?.host, OLD);
});

for (const [resolve, fault] of [
  [fails, 'EAI_AGAIN'],
  [hangs, 'no answer within 50 ms'],
] as const) {
  test(`the log names DNS if no address is known: ${fault}`, options, async (context) => {
    const { a, dns, wire } = await dialing(context, resolve, { handshakeMs: 50 });
    await a.until(() => a.logs.length > 0);
    const text = `no node at b.invalid:${wire.port} yet: DNS does not resolve b.invalid (${fault}); retrying`;
    assert.deepEqual([a.logs, a.links.isAwaitingAnswers, dns.lookups], [[text], false, 1]);
  });
}

test('the log names DNS if the last address fails too', options, async (context) => {
  const { a, b, dns, wire } = await dialing(context, answers(OLD));
  await untilLinked(a, b);
  dns.resolve = fails;
  await wire.close();
  await a.until(() =>
    a.logs.some((line) => /DNS does not resolve .* its last address fails: .*ECONNREFUSED/.test(line)),
  );
});
