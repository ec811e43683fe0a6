/**
 * The configuration of links between nodes.
 */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parsePeerAddress } from '../../cluster/transport/peer/address.ts';
import { entryOfSet } from '../../node/config/config.ts';
import { wantedName } from '../../node/config/stateful-set.ts';
import { clusterSettingsOf } from '../../node/discovery/cluster-settings.ts';
import { findNodes } from '../../node/discovery/dns-search.ts';
import { clusterOfNote, clusterOfRows, NO_CLUSTER } from '../../node/stores/membership-note.ts';
import { peerTlsFilesOf } from '../../node/wiring/link-files.ts';
import { parseClassicConfig, resolveConfig } from '../support/config.ts';

function configOf(...lines: readonly string[]) {
  return resolveConfig(lines.map((line) => entryOfSet(line)!)).values;
}

test('TLS between nodes needs all three files, or none', () => {
  assert.equal(peerTlsFilesOf(configOf()), null);
  const all = ['cluster.tls.cacertfile=ca', 'cluster.tls.certfile=cert', 'cluster.tls.keyfile=key'];
  assert.deepEqual(peerTlsFilesOf(configOf(...all)), { caFile: 'ca', certFile: 'cert', keyFile: 'key' });
  assert.throws(() => peerTlsFilesOf(configOf(all[0]!)), {
    name: 'StartError',
    message:
      'TLS between nodes needs an authority, a certificate and a key: cluster.tls.certfile, cluster.tls.keyfile not set',
  });
});

test('every value of cluster_partition_handling is accepted, with a warning that explains its meaning here', () => {
  const warnings = ['ignore', 'pause_minority', 'pause_if_all_down', 'autoheal'].flatMap(
    (value) => resolveConfig([entryOfSet(`cluster_partition_handling=${value}`)!]).warnings,
  );
  assert.equal(warnings.length, 4);
  assert.ok(warnings.every((text) => /^cluster_partition_handling = \w+: /.test(text)));
  assert.throws(() => configOf('cluster_partition_handling=hope'), /expected one of ignore, pause_minority/);
  const classic = '[{rabbit, [{cluster_partition_handling, {pause_if_all_down, [rabbit@a], ignore}}]}].';
  const { entries } = parseClassicConfig(classic, 'rabbitmq.config');
  assert.equal(resolveConfig(entries).values.clusterPartitionHandling, 'pause_if_all_down');
});

test('a node address is a name, a host or an IP address, with or without a port', () => {
  const cases: readonly (readonly [text: string, expected: ReturnType<typeof parsePeerAddress>])[] = [
    ['rabbit@web1', { name: 'rabbit@web1', host: 'web1', port: 25672 }],
    ['rabbit@web1.example.com:4000', { name: 'rabbit@web1.example.com', host: 'web1.example.com', port: 4000 }],
    ['web1:4000', { name: null, host: 'web1', port: 4000 }],
    ['10.0.0.2', { name: null, host: '10.0.0.2', port: 25672 }],
    ['[fd00::2]:4000', { name: null, host: 'fd00::2', port: 4000 }],
    ['rabbit@[::1]', { name: 'rabbit@::1', host: '::1', port: 25672 }],
  ];
  for (const [text, expected] of cases) assert.deepEqual(parsePeerAddress(text), expected, text);
  for (const text of [
    '',
    '@web1',
    'rabbit@',
    'web1:',
    'web1:0',
    'web1:65536',
    'a b',
    'fd00::2',
    '[web1]',
    'a@b@c',
    'x/y',
  ]) {
    assert.equal(parsePeerAddress(text), null, text);
  }
});

const texts = (addresses: readonly { readonly host: string; readonly port: number }[]): readonly string[] =>
  addresses.map(({ host, port }) => `${host}:${port}`);
const node = (name: string, port?: number) => ({
  nodeId: `disk of ${name}`,
  name,
  kind: 'disc' as const,
  incarnation: 1,
  version: '1',
  ...(port === undefined ? {} : { port }),
});

test('a node listens for other nodes only if it has peers or a port was set', () => {
  assert.equal(clusterSettingsOf(configOf(), 'rabbit@a', NO_CLUSTER), null);
  const open = clusterSettingsOf(configOf('cluster.port=0', 'cluster.interface=10.0.0.1'), 'rabbit@a', NO_CLUSTER);
  assert.deepEqual([open?.listen, open?.peerNames], [{ host: '10.0.0.1', port: 0 }, []]);
  const listed = clusterSettingsOf(
    configOf(
      'cluster_formation.classic_config.nodes.1=rabbit@a:7000',
      'cluster_formation.classic_config.nodes.2=rabbit@b',
    ),
    'rabbit@a',
    NO_CLUSTER,
  )!;
  assert.deepEqual(texts(listed.configured), ['b:25672']);
  assert.deepEqual([listed.listen?.port, listed.namesMin, listed.peerNames], [7000, 0, ['rabbit@a', 'rabbit@b']]);
});

test('a member knows the other members and its own port from its disk', () => {
  const nodes = [node('rabbit@a', 7000), node('rabbit@b', 7001), node('rabbit@c')];
  const settings = clusterSettingsOf(configOf(), 'rabbit@a', clusterOfRows('x', nodes, 'disk of rabbit@a', null))!;
  assert.deepEqual([texts(settings.known), settings.listen], [['b:7001'], { host: null, port: 7000 }]);
  const alone = clusterOfRows('x', [node('rabbit@a')], 'disk of rabbit@a', null);
  assert.equal(clusterSettingsOf(configOf(), 'rabbit@a', alone), null);
});

test('a node that was told to join a cluster founds no cluster and contacts no other peers', () => {
  const config = configOf('cluster_formation.classic_config.nodes.1=rabbit@b');
  const note = { name: 'rabbit@a', kind: 'disc' as const, members: ['rabbit@c:7002'] };
  const settings = clusterSettingsOf(config, 'rabbit@a', clusterOfNote(note))!;
  assert.deepEqual([texts(settings.known), settings.configured], [['c:7002'], []]);
  assert.deepEqual([settings.peerNames, settings.namesMin], [['rabbit@c'], Number.POSITIVE_INFINITY]);
  const afterReset = clusterOfNote({ ...note, members: [] });
  assert.deepEqual(clusterSettingsOf(config, 'rabbit@a', afterReset)?.peerNames, ['rabbit@b']);
});

test('the name of one pod determines the names of all pods of its StatefulSet', () => {
  const k8s = ['cluster_formation.peer_discovery_backend=rabbit_peer_discovery_k8s'];
  const sized = [...k8s, 'cluster_formation.target_cluster_size_hint=3'];
  const settings = clusterSettingsOf(configOf(...sized), 'rabbit@mq-1.mq.prod', NO_CLUSTER)!;
  assert.deepEqual(settings.peerNames, ['rabbit@mq-0.mq.prod', 'rabbit@mq-1.mq.prod', 'rabbit@mq-2.mq.prod']);
  assert.deepEqual(texts(settings.configured), ['mq-0.mq.prod:25672', 'mq-2.mq.prod:25672']);
  assert.throws(() => clusterSettingsOf(configOf(...sized), 'rabbit@web', NO_CLUSTER), /is no pod of a StatefulSet/);
  assert.equal(settings.isSearchingPods, true);
  assert.equal(clusterSettingsOf(configOf(...k8s), 'rabbit@mq-1', NO_CLUSTER)?.isSearchingPods, true);

  const names: readonly (readonly [settings: readonly string[], name: string | null])[] = [
    [[], null],
    [['cluster_formation.k8s.service_name=mq'], 'rabbit@mq-1.mq'],
    [
      ['cluster_formation.k8s.service_name=mq', 'cluster_formation.k8s.hostname_suffix=.mq.prod.svc'],
      'rabbit@mq-1.mq.prod.svc',
    ],
    [['cluster_formation.k8s.service_name=mq', 'warren.node_name=w@mq-1.other'], 'w@mq-1.other'],
  ];
  for (const [extra, name] of names) assert.equal(wantedName(configOf(...k8s, ...extra), 'mq-1'), name);
});

test('DNS discovery needs a host name and the expected number of nodes', async () => {
  const dns = ['cluster_formation.peer_discovery_backend=dns'];
  const whole = [...dns, 'cluster_formation.dns.hostname=mq.example', 'cluster_formation.target_cluster_size_hint=3'];
  const settings = clusterSettingsOf(configOf(...whole), 'rabbit@a', NO_CLUSTER)!;
  assert.deepEqual([settings.searchedHost, settings.namesMin, settings.peerNames], ['mq.example', 3, []]);
  assert.throws(() => clusterSettingsOf(configOf(...dns), 'rabbit@a', NO_CLUSTER), /dns\.hostname/);
  assert.throws(() => clusterSettingsOf(configOf(...whole.slice(0, 2)), 'rabbit@a', NO_CLUSTER), /size_hint/);
  const member = clusterOfRows('x', [node('rabbit@a', 1), node('rabbit@b', 2)], 'disk of rabbit@a', null);
  assert.equal(clusterSettingsOf(configOf(...dns), 'rabbit@a', member)?.searchedHost, null);

  const hosts: Readonly<Record<string, readonly string[]>> = {
    '10.0.0.1': ['mq.example', 'a.example'],
    '10.0.0.2': ['b.example'],
  };
  const resolver = {
    addressesOf: async () => ['10.0.0.1', '10.0.0.2', '10.0.0.3'],
    hostsAt: async (address: string) => hosts[address] ?? assert.fail('no such name'),
  };
  const found = async (name: string) => (await findNodes(resolver, 'mq.example', name)).map((address) => address.name);
  assert.deepEqual(await found('rabbit@a'), ['rabbit@a', 'rabbit@b']);
  assert.deepEqual(await found('w@a.example'), ['w@a.example', 'w@b.example']);
});
