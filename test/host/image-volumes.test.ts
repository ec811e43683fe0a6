/** Tests where a container keeps its data. test/deploy/entry-point.test.ts runs the scripts with real mounts. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type ContainerFacts, chooseDataDir } from '../../node/host/image-volumes.ts';

const OWN = '/var/lib/warren';
const HOME = '/var/lib/rabbitmq';
const BASE = `${HOME}/mnesia`;
const NODE = `${BASE}/rabbit@mq`;
const OTHER = `${BASE}/rabbit@other`;

type Container = Partial<ContainerFacts> & { readonly filled?: readonly string[] };

/** Docker always mounts a volume at /var/lib/warren. */
function choose({ filled = [], volumes = [], ...facts }: Container) {
  const unset = { given: null, configured: null, mnesiaDir: null, mnesiaBase: null, queueDirs: [] };
  const hasData = (folder: string) => filled.includes(folder);
  return chooseDataDir({ ...unset, nodeName: 'rabbit@mq', volumes: [OWN, ...volumes], hasData, ...facts });
}

function expectChoices(rows: readonly (readonly [Container, dataDir: string, warning?: RegExp])[]): void {
  for (const [container, expected, warning = /^$/] of rows) {
    const nextStart = { ...container, filled: [...(container.filled ?? []), expected] };
    for (const start of [container, nextStart]) {
      const { dataDir, warnings, refusal } = choose(start);
      assert.deepEqual([dataDir, refusal], [expected, null], JSON.stringify(start));
      assert.match(warnings.join('\n'), warning, JSON.stringify(start));
    }
  }
}

test('a new node keeps its data in the configured place, or on the volume that RabbitMQ would use', () => {
  expectChoices([
    [{}, OWN],
    [{ volumes: ['/etc/rabbitmq', `${HOME}/certs`, `${HOME}2`] }, OWN],
    [{ volumes: [HOME] }, `${HOME}/warren`],
    [{ volumes: [HOME, BASE] }, `${BASE}/warren`],
    [{ volumes: [HOME, NODE] }, `${NODE}/warren`],
    [{ volumes: [OTHER] }, `${OTHER}/warren`],
    [{ volumes: [OTHER, NODE], nodeName: 'rabbit@mq.example.com' }, `${NODE}/warren`, /rabbit@other is not used/],
    [{ volumes: ['/data'], mnesiaBase: '/data/db' }, '/data/db/warren'],
    [{ volumes: ['/data/rabbit@mq'], mnesiaBase: '/data' }, '/data/rabbit@mq/warren'],
    [{ volumes: ['/data'], mnesiaBase: '/data', mnesiaDir: '/data/one' }, '/data/one/warren'],
    [{ volumes: ['/data', HOME], mnesiaBase: '/data' }, '/data/warren', /rabbitmq is not used/],
    [{ volumes: ['/data'], mnesiaDir: '/data', configured: '/data/own' }, '/data/own'],
    [{ mnesiaBase: OWN }, OWN],
    [{ volumes: [NODE], given: '/tmp/x' }, '/tmp/x', /rabbit@mq is not used/],
  ]);
});

test('a configured place that would vanish with the container gives way to a volume', () => {
  expectChoices([
    [{ mnesiaBase: '/data' }, OWN, /^\/data\/warren is not used, because it is on no volume/],
    [{ volumes: [NODE], configured: '/data' }, `${NODE}/warren`, /^\/data is not used, because it is on no volume/],
  ]);
});

test('a node with data stays where it is, and says how to use the volume', () => {
  expectChoices([
    [{ volumes: [NODE], filled: [OWN] }, OWN, /rabbit@mq\/warren is not used, .* move all files/],
    [{ volumes: ['/data'], configured: '/data', filled: [OWN] }, OWN, /^\/data is not used/],
    [{ volumes: [HOME], filled: [OWN, `${HOME}/warren`] }, OWN, /volume at \/var\/lib\/rabbitmq is not used/],
    [{ volumes: [HOME, BASE], filled: [`${HOME}/warren`] }, `${HOME}/warren`, /mnesia is not used/],
    [{ volumes: [HOME], filled: [`${BASE}/warren`] }, `${BASE}/warren`, /move all files/],
    [{ volumes: [NODE, '/data'], configured: '/data', filled: [`${NODE}/warren`] }, `${NODE}/warren`, /^\/data is not/],
    [{ volumes: [`${NODE}/quorum`], filled: [OWN] }, OWN, /quorum is not used/],
  ]);
});

test('a node does not start if its data would miss the data volumes, or if two places have data', () => {
  for (const [container, refusal] of [
    [{ volumes: [NODE, OTHER], nodeName: 'rabbit@third' }, /not in the volume at \S+@mq or \S+@other/],
    [{ volumes: [`${NODE}/quorum`] }, /such as \S+quorum\/warren/],
    [{ volumes: ['/fast'], queueDirs: ['/fast/quorum'] }, /not in the volume at \/fast/],
    [{ volumes: [HOME], configured: `${OWN}/data` }, /would be in \/var\/lib\/warren\/data/],
    [{ volumes: [NODE], filled: [OWN, `${NODE}/warren`] }, /each contain the data of a node/],
  ] as const) {
    assert.match(String(choose(container).refusal), refusal);
    assert.equal(choose({ ...container, given: OWN }).refusal, null);
  }
});
