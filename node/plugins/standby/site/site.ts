/**
 * One node's view of both sites. It calls the other site regularly, retires this one when the other has replaced it, and
 * closes the node's clients when the site stops being active.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { hasFeature, needsFeature } from '../../../../cluster/metadata/features.ts';
import {
  putSite,
  SITE_KEY,
  type SiteRecord,
  type SiteRole,
  siteOf,
  VISITS_KEY,
  visitsIn,
} from '../../../../cluster/metadata/site.ts';
import { addressText } from '../../../../cluster/transport/peer/address.ts';
import { errorText } from '../../../../proto/base/text/error-text.ts';
import { BLOCKS_VERSION } from '../../../../proto/standby/blocks.ts';
import type { CallHead, SiteNews } from '../../../../proto/standby/calls.ts';
import { clusterIdOf } from '../../../admin/backup/header.ts';
import { propose } from '../../../admin/metadata-proposer.ts';
import { AdminRefusal } from '../../../base/admin-refusal.ts';
import type { ServedNode } from '../../../plugin-host/built-in.ts';
import type { StandbySettings } from '../settings.ts';
import { Link, LinkEnded } from './link.ts';

/** Longest wait until all nodes have closed their clients and tasks. */
const CLOSE_MS = 25_000;
const POLL_MS = 50;

export type Wants = Extract<CallHead, { readonly type: 'hello' }>['wants'];

/** A link that the other site has answered. */
type Call = Link & { readonly news: SiteNews };

export class Site {
  readonly node: ServedNode;
  readonly settings: StandbySettings;
  /** Aborted when the node stops. */
  readonly signal: AbortSignal;
  /** The last answer of the addresses in `standby.other_site`, with its monotonic time. */
  other: { readonly news: SiteNews; readonly atMs: number } | null = null;
  /** Why the last call has failed, or null. */
  problem: string | null = null;
  /** Returns what this site knows about its own copy. */
  copyNews: () => Pick<SiteNews, 'lagMs' | 'skippedCount'> = () => ({ lagMs: null, skippedCount: 0 });
  /** They are called after each change of the record. */
  readonly watchers = new Set<() => void>();
  private readonly key: Uint8Array;
  /** The generation of a successor. It applies before the metadata has it, which needs a majority. */
  private replacedBy = -1;
  private nextAddress = 0;
  private closing: Promise<void> | null = null;

  constructor(node: ServedNode, settings: StandbySettings, key: Uint8Array, signal: AbortSignal) {
    this.node = node;
    this.settings = settings;
    this.key = key;
    this.signal = signal;
    node.metadata.subscribe({
      onChanges: (changes) => {
        if (changes.some(({ table, key }) => table === 'parameters' && key === SITE_KEY)) this.onRole();
      },
    });
  }

  get record(): SiteRecord {
    return siteOf(this.node.metadata.view);
  }

  get role(): SiteRole {
    const { role, generation } = this.record;
    return role === 'active' && generation < this.replacedBy ? 'retired' : role;
  }

  get clusterId(): string {
    return clusterIdOf(this.node.metadata.view);
  }

  /** @throws AdminRefusal */
  checkFeature(): void {
    if (hasFeature(this.node.metadata.view, 'standby_site')) return;
    throw new AdminRefusal('invalid', `a standby site ${needsFeature('standby_site')}`);
  }

  /** @throws AdminRefusal */
  async put(record: SiteRecord): Promise<void> {
    this.checkFeature();
    await propose(this.node.metadata, putSite(record));
    this.node.log.info(`the role of this site is '${record.role}'`, { generation: record.generation });
  }

  news(): SiteNews {
    const { role, clusterId } = this;
    const { generation, partner = null } = this.record;
    const predecessor = role === 'active' || role === 'closing' || role === 'taking-over' ? partner : null;
    const plugins = this.node.plugins.enabled();
    const visits = visitsIn(this.node.metadata.view.get('parameters', VISITS_KEY));
    return { version: BLOCKS_VERSION, clusterId, role, generation, predecessor, visits, plugins, ...this.copyNews() };
  }

  /** Calls the other site's nodes in turn, beginning with the one that answered last. @throws LinkEnded */
  async call(wants: Wants, signal = this.signal): Promise<Call> {
    const faults: string[] = [];
    const first = this.nextAddress;
    for (const i of this.settings.otherSite.keys()) {
      try {
        return await this.callOne(first + i, wants, signal);
      } catch (error) {
        faults.push(errorText(error));
      }
    }
    throw this.unreachable(faults);
  }

  /** Makes the next call begin with another node. */
  skipAddress(): void {
    this.nextAddress++;
  }

  /** Asks all nodes of the other site at once. Resolves with null if none answers. */
  async ask(): Promise<SiteNews | null> {
    const askOne = async (index: number): Promise<void> => {
      using _link = await this.callOne(index, 'status', this.signal);
    };
    const hasAnswered = this.other !== null && this.problem === null;
    try {
      await Promise.any(hasAnswered ? [askOne(this.nextAddress)] : [...this.settings.otherSite.keys()].map(askOne));
      return this.other!.news;
    } catch (error) {
      if (!(error instanceof AggregateError)) throw error;
      this.unreachable(error.errors.map(errorText));
      return hasAnswered ? this.ask() : null;
    }
  }

  private unreachable(faults: readonly string[]): LinkEnded {
    this.problem = `the other site does not answer: ${faults.join('; ')}`;
    return new LinkEnded(this.problem);
  }

  private async callOne(index: number, wants: Wants, signal: AbortSignal): Promise<Call> {
    const address = this.settings.otherSite[index % this.settings.otherSite.length]!;
    let link: Link | null = null;
    try {
      link = await Link.open(address, this.key, signal);
      link.tell({ type: 'hello', site: this.news(), wants });
      const { site: news } = await link.expect('welcome');
      if (news.clusterId === this.clusterId) throw new LinkEnded('it is a node of this cluster');
      this.other = { news, atMs: performance.now() };
      this.problem = null;
      this.nextAddress = index % this.settings.otherSite.length;
      this.onNews(news);
      return Object.assign(link, { news });
    } catch (error) {
      link?.[Symbol.dispose]();
      throw new LinkEnded(`${addressText(address)}: ${errorText(error)}`);
    }
  }

  /** Retires this site if the other one has taken over from it. */
  onNews({ clusterId, generation, predecessor }: SiteNews): void {
    const own = this.record;
    if (predecessor !== this.clusterId || generation <= own.generation) return;
    if (own.role !== 'active' && own.role !== 'closing' && own.role !== 'retired') return;
    this.replacedBy = generation;
    this.onRole();
    // A fault: there is no majority. The next call tries again.
    this.put({ role: 'retired', generation, partner: clusterId }).catch(() => {});
  }

  /** True if this node has no clients and no tasks, and will get none. */
  get isClosed(): boolean {
    const { metadata, nodeId } = this.node;
    const hasTasks = [...metadata.view.rows('tasks')].some((task) => task.nodeId === nodeId);
    return this.role !== 'active' && this.closing === null && !hasTasks;
  }

  /** Resolves with the names of the running nodes that have not closed in time. */
  async whenClosed(): Promise<string[]> {
    const { metadata, nodeId, questions } = this.node;
    const isClosed = async (id: string): Promise<boolean> =>
      id === nodeId
        ? this.isClosed
        : (await questions?.ask(id, { about: 'standby', ask: 'closed' }))?.['isClosed'] === true;
    for (const untilMs = performance.now() + CLOSE_MS; ; await pause(POLL_MS, null, { signal: this.signal })) {
      const nodes = [...metadata.view.rows('nodes')].filter(({ isUp }) => isUp !== false);
      const answers = await Promise.all(nodes.map((node) => isClosed(node.nodeId)));
      const open = nodes.filter((_, i) => !answers[i]).map(({ name }) => name);
      if (open.length === 0 || performance.now() > untilMs) return open;
    }
  }

  private onRole(): void {
    for (const watcher of this.watchers) watcher();
    if (this.role !== 'active') this.closing ??= this.closeClients().finally(() => (this.closing = null));
  }

  /** Rule planned-end: clients get their confirms, and their acknowledgements are stored. */
  private async closeClients(): Promise<void> {
    const { broker, frontEnds } = this.node;
    await pause(0); // the metadata is being applied
    if (broker.connections.count === 0 || this.signal.aborted) return;
    await broker.windDown.run(
      () => frontEnds.beginToClose('this site has stopped serving clients'),
      () => frontEnds.whenClosed(),
    );
  }
}
