/** Statistics of a cluster: the counts of all members are added, and members that do not answer are named. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { MetadataView } from '../../../cluster/metadata-client.ts';
import type { Report } from '../../../node/admin/peers/peer-questions.ts';
import { ClusterStatistics } from '../../../node/admin/statistics/cluster-statistics.ts';
import { layouts } from '../../../node/admin/statistics/layouts.ts';
import type { StatisticsAnswer, StatisticsQuestion } from '../../../node/admin/statistics/statistics-answers.ts';

const EXCHANGE = '["/","amq.direct"]';
const QUEUES: Readonly<Record<string, string>> = { q1: 'a', q2: 'b', q3: 'down' };

type Answer = (question: StatisticsQuestion) => Report | null;

/** Statistics of node `a`, whose peers answer as given. `down` is considered dead. */
function clusterOf(own: Answer, peers: Readonly<Record<string, Answer>>): ClusterStatistics {
  const nodes = ['a', ...Object.keys(peers), 'down'].map((nodeId, joinedAt) => ({
    nodeId,
    name: `rabbit@${nodeId}`,
    kind: 'disc',
    joinedAt,
    isUp: nodeId !== 'down',
  }));
  const view = {
    rows: (table: string) => (table === 'nodes' ? nodes : [{ vhost: '/', name: 'amq.direct' }]).values(),
    get: (_table: string, key: string) => ({ leader: QUEUES[key] }),
    queueCount: () => 0,
  } as unknown as MetadataView; // only the members that statistics read
  return new ClusterStatistics({
    nodeId: 'a',
    view,
    values: { ratesMode: 'basic', sampleRetention: { global: [], basic: [], detailed: [] } },
    clock: { wallMs: () => 1_700_000_000_000 },
    answer: (question) => own(question)!,
    questions: {
      isLinked: (nodeId) => nodeId in peers,
      ask: async (nodeId, question) => {
        assert.equal(question['about'], 'statistics');
        // Real questions are sent as JSON, so convert this one, too.
        return peers[nodeId]!(JSON.parse(JSON.stringify(question)) as StatisticsQuestion);
      },
    },
  });
}

function counted(columns: readonly string[], rows: readonly (readonly [string, readonly number[]])[]): Report {
  const answer: StatisticsAnswer = {
    columns,
    rows: rows.map(([key, values]) => [
      key,
      { values: [...values], rates: [...values], samples: values.map(() => []) },
    ]),
    after: null,
  };
  return { ...answer };
}

test('the counts of an exchange are added over the members that answer, and the other members are named', async () => {
  const columns = layouts.exchanges.columns;
  const statistics = clusterOf(() => counted(columns, [[EXCHANGE, [1, 2]]]), {
    b: () => counted(columns, [[EXCHANGE, [10, 20]]]),
    // Another release, with one column more and in another order.
    newer: () => counted(['publish_out', 'publish_new', 'publish_in'], [[EXCHANGE, [200, 7, 100]]]),
    // An earlier release: it does not know the question.
    older: () => null,
  });
  const { byKey, silentNodes } = await statistics.objects('exchanges', 'all', null);
  assert.deepEqual(byKey.get(EXCHANGE)?.messageStats, {
    publish_in: { value: 111, rate: 111 },
    publish_out: { value: 222, rate: 222 },
  });
  assert.deepEqual(silentNodes, ['rabbit@older', 'rabbit@down']);
});

test('only the leader of a queue is asked about it', async () => {
  const asked: string[] = [];
  const answerOf =
    (name: string): Answer =>
    (question) => {
      assert.ok(question.of === 'queues');
      asked.push(`${name}: ${question.keys.join(' ')}`);
      return counted(
        layouts.queues.columns,
        question.keys.map((key) => [key, layouts.queues.columns.map(() => 1)]),
      );
    };
  const statistics = clusterOf(answerOf('a'), { b: answerOf('b') });
  const { byKey, silentNodes } = await statistics.objects('queues', ['q1', 'q2', 'q3'], null);
  assert.deepEqual(asked.sort(), ['a: q1', 'b: q2']);
  assert.deepEqual([...byKey.keys()].sort(), ['q1', 'q2']);
  assert.deepEqual(silentNodes, ['rabbit@down']);
});

test('the connections of a node are requested in several parts', async () => {
  const pages: Readonly<Record<number, number | null>> = { [-1]: 4, 4: 9, 9: null };
  const statistics = clusterOf(
    (question) => {
      assert.ok(question.of === 'connections');
      const row = [`client ${question.after}`, [1, 1, 1, 1]] as const;
      return { ...counted(layouts.connections.columns, [row]), after: pages[question.after] };
    },
    { b: () => ({ ...counted(layouts.connections.columns, []), after: -1 }) }, // a wrong answer does not loop
  );
  const { byKey } = await statistics.objects('connections', 'all', null);
  assert.deepEqual([...byKey.keys()], ['client -1', 'client 4', 'client 9']);
});

test('a range with too many samples is refused, and the error has the numbers', async () => {
  const statistics = clusterOf(() => assert.fail('nobody is asked'), {});
  const none = { lengths: null, messageRates: null, dataRates: null, nodeStats: null };
  for (const [ageSeconds, incrementSeconds] of [
    [999_999, 5],
    [60, 0],
    [0, 5],
    [-60, -5],
  ] as const) {
    const history = { ...none, lengths: { ageSeconds, incrementSeconds } };
    await assert.rejects(statistics.totals(null, history), {
      kind: 'invalid',
      message: `Invalid range parameters: age ${ageSeconds}, incr ${incrementSeconds}`,
    });
  }
});

test('the total lengths have a gap for the time in which a silent member was running', async () => {
  const { columns } = layouts.vhosts;
  const zeros = columns.map(() => 0);
  const measured = () => ({ values: zeros, rates: zeros, samples: columns.map(() => [7, 7, 0, 0, 0]) });
  const statistics = clusterOf(() => ({ columns, rows: [['/', measured()]], after: null }), {});
  const range = { ageSeconds: 20, incrementSeconds: 5 };
  const history = { lengths: range, messageRates: null, dataRates: null, nodeStats: null };
  const lengths = async () => {
    const ofCluster = (await statistics.totals(['/'], history)).queueTotals;
    const ofVhost = (await statistics.objects('vhosts', ['/'], history)).byKey.get('/')!.counters;
    return [ofCluster, ofVhost].map((counters) =>
      counters['messages_ready']!.samples!.map(({ sample }) => sample).join(),
    );
  };
  assert.deepEqual(await lengths(), ['', '']);
  for (const agoMs of [10_000, 5000, 0]) statistics.watchMembers(1_700_000_000_000 - agoMs);
  assert.deepEqual(await lengths(), ['7,7', '7,7']);
});
