/**
 * Seeded orders of scaling and losing volumes. The nodes are simulated. Their searches are the real ones,
 * with a mock of the Kubernetes API or of DNS. The simulator fails as soon as a second cluster is founded.
 *
 * A pod that is scaled away keeps its data here, as it does when the set is scaled to 0. A step is skipped if it
 * would destroy the last disk of the cluster, because a new cluster is then correct.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { entryOfSet } from '../../node/config/config.ts';
import { clusterSettingsOf } from '../../node/discovery/cluster-settings.ts';
import { DnsSearch } from '../../node/discovery/dns-search.ts';
import { type FoundPeers, type PeerSearch, STABLE_ANSWERS } from '../../node/discovery/peer-search.ts';
import { PodSearch } from '../../node/discovery/pod-search.ts';
import { NO_CLUSTER } from '../../node/stores/membership-note.ts';
import { Random } from '../fuzz/core/random.ts';
import { MetadataWorld } from '../sim/support/metadata-world.ts';
import type { SimNode } from '../sim/support/sim-node.ts';
import { caseCount } from '../support/case-count.ts';
import { resolveConfig } from '../support/config.ts';
import {
  accountSettings,
  claims,
  type KubernetesApi,
  startKubernetesApi,
  statefulSet,
  WITH_VOLUMES,
} from '../support/kubernetes-api.ts';

const HOSTS = ['mq-0', 'mq-1', 'mq-2'];
const K8S = 'cluster_formation.peer_discovery_backend=k8s';
const DNS = ['cluster_formation.peer_discovery_backend=dns', 'cluster_formation.dns.hostname=mq'];
const hint = (size: number): string => `cluster_formation.target_cluster_size_hint=${size}`;

/** `lose`: these pods restart with empty volumes, while the other pods are down. Those return afterwards. */
type Step = { readonly scale: number } | { readonly lose: readonly number[] };

const SCALES: readonly Step[] = [{ scale: 0 }, { scale: 1 }, { scale: 3 }];
const LOSSES: readonly Step[] = [{ lose: [0] }, { lose: [1] }, { lose: [0, 1] }, { lose: [1, 2] }];

class Deployment {
  readonly world: MetadataWorld;
  private readonly api: KubernetesApi;
  private readonly settings: readonly string[];
  private readonly nodes: readonly SimNode[];
  /** The nodes whose disks have the cluster. */
  private readonly members = new Set<SimNode>();
  private readonly searches = new Map<SimNode, PeerSearch>();
  private replicas = 0;
  private claimCount = 0;

  constructor(seed: number, api: KubernetesApi, settings: readonly string[]) {
    this.world = new MetadataWorld(seed);
    this.api = api;
    this.settings = [...settings, ...Object.entries(accountSettings(api)).map((entry) => entry.join('='))];
    this.nodes = HOSTS.map((host) => this.world.addNode(`rabbit@${host}`));
  }

  async take(step: Step): Promise<void> {
    if ('scale' in step) {
      this.scale(step.scale);
    } else {
      const lost = step.lose.map((ordinal) => this.nodes[ordinal]!);
      if ([...this.members].every((node) => lost.includes(node))) return;
      for (const node of this.nodes) node.kill();
      for (const node of lost) {
        node.loseDisk();
        this.members.delete(node);
      }
      await this.run(this.pods.filter((node) => lost.includes(node)));
    }
    await this.run(this.pods);
  }

  /** True if all pods serve, or if they can't because most members are missing. */
  get isAsAvailableAsPossible(): boolean {
    return this.pods.every((node) => {
      const voters = this.world.partOf(node)!.member.metadata.status?.membership.voters ?? [];
      const running = this.pods.filter(({ nodeId }) => voters.includes(nodeId));
      return running.length * 2 <= voters.length || this.world.serving.length === this.replicas;
    });
  }

  private get pods(): readonly SimNode[] {
    return this.nodes.slice(0, this.replicas);
  }

  private scale(replicas: number): void {
    this.replicas = replicas;
    this.claimCount = Math.max(this.claimCount, replicas);
    const spec = { replicas, podManagementPolicy: 'Parallel', ...WITH_VOLUMES };
    this.api.answer = statefulSet(replicas, { spec, status: { replicas } });
    this.api.claims = claims(HOSTS.slice(0, this.claimCount).map((host) => `data-${host}`));
    for (const node of this.nodes.slice(replicas)) node.kill();
  }

  /** Starts `nodes`, and runs long enough for an empty one to found a cluster. */
  private async run(nodes: readonly SimNode[]): Promise<void> {
    for (const node of nodes) if (!node.isRunning) this.start(node);
    const answers = new Map<SimNode, FoundPeers>();
    for (let second = 0; second < STABLE_ANSWERS + 5; second++) {
      for (const node of nodes) {
        const { member } = this.world.partOf(node)!;
        if (member.clusterId !== null) this.members.add(node);
        else if (second < STABLE_ANSWERS && answers.get(node)?.obstacle !== null) {
          answers.set(node, await this.searches.get(node)!.ask());
          member.setFounders(answers.get(node)!);
        }
      }
      this.world.run(1000);
    }
  }

  private start(node: SimNode): void {
    const { values } = resolveConfig(this.settings.map((setting) => entryOfSet(setting)!));
    const { peerNames, namesMin, searchedHost, isSearchingPods } = clusterSettingsOf(values, node.name, NO_CLUSTER)!;
    const peers = this.nodes.filter(({ name }) => peerNames.includes(name));
    this.world.start(node, this.members.has(node) ? [] : peers, namesMin);
    this.world.partOf(node)!.member.setFounders({ names: [], needsAll: true, obstacle: 'searching' });
    // DNS keeps the records of hosts that are stopped.
    const resolver = { addressesOf: async () => HOSTS.slice(0, this.claimCount), hostsAt: async (at: string) => [at] };
    if (searchedHost !== null) this.searches.set(node, new DnsSearch(resolver, searchedHost, node.name, namesMin));
    if (isSearchingPods)
      this.searches.set(node, new PodSearch(values, node.name, this.api.environment, { monotonicMs: () => 0 }));
  }
}

const STEPS = [...SCALES, ...LOSSES];
const KNOWN_ORDERS: readonly (readonly Step[])[] = [
  [{ scale: 3 }, { lose: [0] }, { scale: 0 }, { lose: [0] }, { scale: 1 }, { scale: 3 }, { lose: [0, 1] }],
];

for (const [what, settings, firstSize] of [
  ['the manifests and the chart', [K8S], 3],
  ['the chart with one replica', [K8S], 1],
  ['the chart with foundingReplicas 1', [K8S, hint(1)], 1],
  ['the chart with foundingReplicas 3', [K8S, hint(3)], 3],
  ['DNS with a size hint of 1', [...DNS, hint(1)], 1],
  ['DNS with a size hint of 3', [...DNS, hint(3)], 3],
] as const) {
  test(`${what}: one cluster in every order of scaling and losing volumes`, async (context) => {
    const api = await startKubernetesApi(context);
    const random = new Random(settings.join().length + firstSize);
    const pick = (): Step => STEPS[random.below(STEPS.length)]!;
    const sampled = Array.from({ length: caseCount({ short: 0, long: 3 }) }, () => Array.from({ length: 6 }, pick));
    for (const [seed, order] of [...KNOWN_ORDERS, ...sampled].entries()) {
      const deployment = new Deployment(seed + 1, api, settings);
      const { world } = deployment;
      await deployment.take({ scale: firstSize });
      assert.equal(world.serving.length, firstSize, world.describe());
      for (const step of order) {
        const text = `${JSON.stringify(step)} of ${JSON.stringify(order)}`;
        await deployment.take(step).catch((error) => assert.fail(`${text}: ${error}`));
        assert.ok(deployment.isAsAvailableAsPossible, `${text}: ${world.describe()}`);
      }
    }
  });
}
