/** The certificates of links between nodes and of the admin service: renewal, unusable files, expiry. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { connect } from 'node:tls';
import { PeerServer } from '../../../cluster/transport/peer/peer-server.ts';
import { type PeerTls, type PeerTlsFiles, readPeerTls } from '../../../cluster/transport/peer/tls.ts';
import { Warnings } from '../../../node/alarms/warnings.ts';
import { GrpcLink } from '../../../node/cli/grpc-link.ts';
import { startNode } from '../../../node/index.ts';
import { silentLog } from '../../../node/logging/log.ts';
import { GrpcTls } from '../../../node/network/tls/grpc-tls.ts';
import type { Operable } from '../../../node/wiring/node-options.ts';
import { createFakeOperations } from '../../cli/support/fake-operations.ts';
import { run } from '../../cli/support/run-line.ts';
import { startNodes, TestNode, untilLinked } from '../../cluster/transport/support/peer-nodes.ts';
import { ApiClient } from '../../plugins/management/support/api.ts';
import { TestAuthority } from '../../support/certificates.ts';
import { temporaryFolder } from '../../support/temporary-folder.ts';
import { waitFor } from '../../support/wait-for.ts';

const withinMs = { timeout: 60_000 };
const first = ofNewAuthority('first', 10);
const second = ofNewAuthority('second', 30);
const damaged = Buffer.from('-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n');

function ofNewAuthority(name: string, days: number, alternativeNames = 'IP:127.0.0.1'): PeerTls {
  const authority = TestAuthority.create(`${name} authority`);
  const { cert, key } = authority.issue(name, { subject: `/CN=${name}`, alternativeNames, days });
  return { ca: authority.cert, cert, key };
}

function filesWith(pems: PeerTls): PeerTlsFiles {
  const folder = temporaryFolder('files');
  const files = {
    caFile: join(folder, 'ca.pem'),
    certFile: join(folder, 'cert.pem'),
    keyFile: join(folder, 'key.pem'),
  };
  replace(files, pems);
  return files;
}

function replace(files: PeerTlsFiles, { ca, cert, key }: PeerTls): void {
  writeFileSync(files.caFile, ca);
  writeFileSync(files.certFile, cert);
  writeFileSync(files.keyFile, key);
}

function load(files: PeerTlsFiles): Promise<GrpcTls<PeerTls>> {
  return GrpcTls.load({ prefix: 'cluster.tls', ...files, read: () => readPeerTls(files) });
}

test('new links in both directions use renewed files, and existing links stay up', withinMs, async (context) => {
  const files = filesWith(first);
  const tls = await load(files);
  const node = new TestNode({ tls: tls.pems });
  tls.keepCurrent(node.links);
  const linked = new TestNode({ tls: first });
  const dialer = new TestNode({ tls: second });
  const listener = new TestNode({ tls: second });
  const outdated = new TestNode({ tls: { ...first, ca: second.ca } });
  await startNodes(context, node, linked, dialer, listener, outdated);
  linked.know(node);
  await untilLinked(node, linked);

  replace(files, second);
  await tls.check(new Warnings(silentLog));
  dialer.know(node);
  node.know(listener);
  await Promise.all([untilLinked(node, dialer), untilLinked(node, listener)]);
  node.send(linked, 'still here');
  await linked.until(() => linked.texts.includes('still here'));
  assert.deepEqual(linked.events, [`up ${node.name} 1`]);

  outdated.know(node);
  await outdated.until(() => outdated.logs.length > 0);
  assert.match(outdated.logs[0]!, /^no node at /, 'the removed authority is refused');
});

const modes = {
  plain: {},
  both: { tls: first, allowsPlain: true },
  tls: { tls: first },
  foreign: { tls: { ...second, ca: first.ca } },
};
for (const [from, to, isLinked] of [
  ['plain', 'both', true],
  ['both', 'plain', true],
  ['both', 'tls', true],
  ['tls', 'both', true],
  ['plain', 'tls', false],
  ['tls', 'plain', false],
  ['foreign', 'both', false],
] as const) {
  test(`links with and without TLS: ${from} dials ${to}, and ${isLinked ? 'links' : 'fails'}`, withinMs, async (t) => {
    const [dialer, listener] = [new TestNode(modes[from]), new TestNode(modes[to])];
    await startNodes(t, dialer, listener);
    dialer.know(listener);
    if (isLinked) return untilLinked(dialer, listener);
    await dialer.until(() => dialer.logs.length > 0);
    assert.match(dialer.logs[0]!, /^no node at /);
  });
}

const unusable: readonly (readonly [what: string, change: Partial<PeerTls>, reason: RegExp])[] = [
  ['an empty file', { cert: Buffer.alloc(0) }, /cert.pem can't be used: it is empty/],
  ['the key of another certificate', { key: first.key }, /key.pem does not belong to the certificate in/],
  ['a damaged authority', { ca: damaged }, /ca.pem can't be used: a certificate in it is damaged/],
  ['a damaged intermediate certificate', { cert: Buffer.concat([second.cert, damaged]) }, /was not renewed/],
];
for (const [what, change, reason] of unusable) {
  test(`the old certificate stays, with a warning until the files are usable: ${what}`, async () => {
    const files = filesWith(first);
    const tls = await load(files);
    const warnings = new Warnings(silentLog);
    const renewals: PeerTls[] = [];
    tls.keepCurrent({ renewTls: (pems) => renewals.push(pems) });
    replace(files, { ...second, ...change });
    await tls.check(warnings);
    await tls.check(warnings);
    assert.match(warnings.list().join(), reason);
    assert.equal(tls.status()[0]!.subject, 'CN=first');
    replace(files, second);
    await tls.check(warnings);
    assert.deepEqual([renewals, warnings.list()], [[second], []]);
  });
}

async function startWith(context: TestContext, { caFile, certFile, keyFile }: PeerTlsFiles) {
  const operables: Operable[] = [];
  const started = await startNode({
    admin: true,
    dataDir: temporaryFolder('data'),
    testing: { onOperable: (operable) => operables.push(operable) },
    config: {
      'warren.cookie': 'secret',
      'distribution.port': 0,
      'management.tcp.port': 0,
      'management.tcp.ip': '127.0.0.1',
      'cluster.port': 0,
      'cluster.interface': '127.0.0.1',
      'cluster.tls.cacertfile': caFile,
      'cluster.tls.certfile': certFile,
      'cluster.tls.keyfile': keyFile,
      'warren.admin_tls.port': 0,
      'warren.admin_tls.interface': '127.0.0.1',
      'warren.admin_tls.certfile': certFile,
      'warren.admin_tls.keyfile': keyFile,
    },
  });
  context.after(() => started.stop());
  const { node } = operables[0]!.admin;
  const tlsPorts = node
    .status()
    .listeners.flatMap(({ port, certificates }) => (certificates === undefined ? [] : [port]));
  return { node, tlsPorts, api: new ApiClient(started.ports.management!) };
}

/** Returns the common name in the certificate that the port presents. */
async function nameAt(port: number, client: PeerTls): Promise<unknown> {
  const socket = connect({ host: '127.0.0.1', port, ALPNProtocols: ['h2'], ...client });
  await once(socket, 'secureConnect');
  const name = socket.getPeerCertificate().subject.CN;
  socket.on('error', () => {}).end(); // expected: the node may reset a connection that says nothing
  socket.resume();
  return name;
}

test(
  'a node reports the expiring certificates of both ports until the files are replaced',
  withinMs,
  async (context) => {
    const files = filesWith(first);
    const { node, tlsPorts, api } = await startWith(context, files);
    const warnings = (): string => node.status().warnings.join('\n');
    const health = () => api.request('GET', '/api/health/checks/certificate-expiration/2/weeks');
    assert.match(warnings(), /\(cluster.tls.certfile\) expires on/);
    assert.match(warnings(), /\(warren.admin_tls.certfile\) expires on/);
    assert.match((await health()).text, /"failed".*"protocol":"clustering".*"protocol":"admin\/ssl"/);
    const { out } = await run(['certificates'], { operations: { ...createFakeOperations(), node } });
    assert.match(out, /clustering on .*cert.pem.*\nclustering on .*ca.pem.*\nadmin\/ssl on .*cert.pem/);

    replace(files, second);
    await waitFor(() => !warnings().includes('expires on'));
    assert.equal((await health()).status, 200);
    assert.deepEqual(await Promise.all(tlsPorts.map((port) => nameAt(port, second))), ['second', 'second']);
  },
);

test('a node starts if a damaged certificate follows the valid one in its CA file', withinMs, async (context) => {
  const { tlsPorts } = await startWith(context, filesWith({ ...first, ca: Buffer.concat([first.ca, damaged]) }));
  const accepted = context.mock.method(PeerServer.prototype as unknown as { begin(): void }, 'begin');
  assert.equal(await nameAt(tlsPorts[0]!, first), 'first');
  await waitFor(() => accepted.mock.callCount() === 1);
});

test(
  'warrenctl reaches the admin port by an IP address only if the certificate names it',
  withinMs,
  async (context) => {
    const open = async (pems: PeerTls): Promise<void> => {
      const { node } = await startWith(context, filesWith(pems));
      const { port } = node.status().listeners.find(({ protocol }) => protocol === 'admin/ssl')!;
      const options = { address: `127.0.0.1:${port}`, ca: String(pems.ca), cookie: 'secret', timeoutMs: 30_000 };
      (await GrpcLink.open(options)).close();
    };
    await open(first);
    await assert.rejects(open(ofNewAuthority('other', 10, 'DNS:warren-admin,IP:127.0.0.2')), { kind: 'unreachable' });
  },
);
