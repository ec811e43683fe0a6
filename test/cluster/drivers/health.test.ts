/** Three nodes judge themselves, and exchange their verdicts on every tick. Time is simulated. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Health } from '../../../cluster/drivers/health.ts';
import { FEATURE_LEVEL } from '../../../cluster/metadata/features.ts';
import { HeldMetadata } from '../replicas/support.ts';

const IDS = ['A', 'B', 'C'];
const PROBATION_MS = 10_000;

interface Trouble {
  /** Returns the time of a sync. */
  readonly disk?: (nowMs: number) => number;
  readonly isPaused?: (nowMs: number) => boolean;
  readonly networkMs?: number;
  readonly isFull?: boolean;
  readonly isStalled?: boolean;
}

class Ward {
  nowMs = 0;
  /** The index of a node that does not run. */
  down = -1;
  readonly nodes: readonly Health[];

  constructor(featureLevel = FEATURE_LEVEL) {
    const { view } = new HeldMetadata();
    view.put('cluster', { clusterId: 'c', name: 'c', featureLevel });
    this.nodes = IDS.map((id) => new Health(id, { slowDelayMs: 50, probationMs: PROBATION_MS }, view));
    this.pass(1000);
  }

  /** The verdicts as node A knows them. */
  get verdicts(): string {
    return IDS.map((id) => this.nodes[0]!.of(id).sickness ?? '-').join(' ');
  }

  /** Returns all different verdicts during that time. */
  pass(ms: number, troubles: readonly Trouble[] = []): string[] {
    const seen = new Set<string>();
    for (let sinceMs = 0; sinceMs < ms; sinceMs += 50) {
      this.nowMs += 50;
      for (const [i, node] of this.nodes.entries()) {
        const { disk, isPaused, networkMs = 0, isFull = false, isStalled = false } = troubles[i] ?? {};
        if (isPaused?.(sinceMs) || i === this.down) continue;
        const alarms = { memory: false, disk: isFull };
        node.examine({ alarms, isDiskStalled: isStalled, diskDelayMs: disk?.(sinceMs) ?? 2 }, this.nowMs);
        const vitals = { ...node.of(IDS[i]!), heardNumber: 0, heardAgoMs: 0 };
        const alive = { incarnation: 1, appliedIndex: 1, number: 1, isDiskStalled: isStalled, vitals };
        for (const [j, other] of this.nodes.entries()) {
          if (j !== i) other.onAlive(IDS[i]!, alive, 1 + networkMs + (troubles[j]?.networkMs ?? 0));
        }
      }
      seen.add(this.verdicts);
    }
    return [...seen];
  }

  /** Returns the time until no node is sick. */
  recoveryMs(): number {
    const startMs = this.nowMs;
    while (this.verdicts !== '- - -') this.pass(50);
    return this.nowMs - startMs;
  }
}

const syncs = (ms: number): Trouble => ({ disk: () => ms });

test('a node that is persistently much slower than its peers is sick within 4 s, and stays so', () => {
  const cases: readonly [Trouble, string][] = [
    [syncs(60), 'slow-disk'],
    [syncs(1500), 'slow-disk'],
    [{ isPaused: (ms) => ms % 500 < 400, disk: () => 400 }, 'slow-process'],
    [{ isPaused: (ms) => ms % 5000 < 3000 }, 'slow-process'],
    [{ networkMs: 300 }, 'slow-network'],
    [{ isFull: true }, 'full-disk'],
    [{ isStalled: true }, 'stalled-disk'],
  ];
  for (const [trouble, cause] of cases) {
    const ward = new Ward();
    ward.pass(4000, [{}, {}, trouble]);
    assert.equal(ward.verdicts, `- - ${cause}`);
    assert.deepEqual(ward.pass(20_000, [{}, {}, trouble]), [`- - ${cause}`]);
  }
});

test('hiccups, small delays and equally slow nodes make no node sick', () => {
  const cases: Readonly<Record<string, readonly Trouble[]>> = {
    'a pause every ten seconds': [{ isPaused: (ms) => ms % 10_000 < 1400 }],
    'a slow sync every ten seconds': [{ disk: (ms) => (ms % 10_000 < 1500 ? 1500 : 2) }],
    'below the smallest delay': [syncs(40)],
    'not much slower': [syncs(400), syncs(100), syncs(100)],
    'all slow': [syncs(300), syncs(300), syncs(300)],
    'all slow, one a little earlier': [syncs(300), ...IDS.map(() => ({ disk: (ms: number) => (ms < 2000 ? 2 : 300) }))],
    'two of three slow': [syncs(300), syncs(300)],
    'all throttled': IDS.map((_, i) => ({ isPaused: (ms) => (ms + 150 * i) % 500 < 400 })),
    'all far apart': IDS.map(() => ({ networkMs: 100 })),
  };
  for (const [name, troubles] of Object.entries(cases)) {
    assert.deepEqual(new Ward().pass(20_000, troubles), ['- - -'], name);
  }
});

test('a slow node is also named while another node is down', () => {
  const ward = new Ward();
  for (const node of ward.nodes) node.onLinkDown('B');
  ward.down = 1;
  ward.pass(4000, [{}, {}, syncs(300)]);
  assert.equal(ward.verdicts, '- - slow-disk');
});

test('the probation doubles with each relapse up to a limit, and is short again after long health', () => {
  const ward = new Ward();
  const probationAfter = (healthyMs: number): number => {
    ward.pass(healthyMs);
    ward.pass(1000, [{}, { isFull: true }]);
    return ward.recoveryMs() / PROBATION_MS;
  };
  const healthyMs = [0, 1000, 1000, 60_000, 1000, 1000, 1000, 330_000];
  assert.deepEqual(healthyMs.map(probationAfter), [1, 2, 4, 8, 16, 32, 32, 1]);
});

test('until all nodes are upgraded, only a stalled disk counts, and without probation', () => {
  const ward = new Ward(8);
  assert.deepEqual(ward.pass(10_000, [syncs(300), { isFull: true }]), ['- - -']);
  assert.deepEqual(ward.pass(1000, [{ isStalled: true }]), ['stalled-disk - -']);
  assert.equal(ward.recoveryMs(), 50);
});

test('other nodes can serve only if they form a majority with working disks', () => {
  const ward = new Ward();
  const [a] = ward.nodes;
  ward.pass(50, [{ isStalled: true }, { isFull: true }]);
  assert.equal(a!.canOthersServe, true);
  ward.pass(50, [{ isStalled: true }, { isStalled: true }]);
  assert.equal(a!.canOthersServe, false);
  ward.pass(50);
  a!.onLinkDown('C');
  assert.equal(a!.canOthersServe, false);
});
