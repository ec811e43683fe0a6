/** The standby's end of one connection: checks the first site, stores its rounds, and asks it to retire for a switch. */
import { randomUUID } from 'node:crypto';
import type { SiteRecord } from '../../../../cluster/metadata/site.ts';
import { BLOCKS_VERSION, type QueueName, type RoundEnd, type RoundHead } from '../../../../proto/standby/blocks.ts';
import type { LinkHead, SiteNews } from '../../../../proto/standby/calls.ts';
import { copiedQueues } from '../copied.ts';
import type { Copy, CopyState } from '../copy/copy.ts';
import { Follower } from '../copy/follower.ts';
import { type Link, LinkEnded } from './link.ts';
import type { Site } from './site.ts';

export class Following {
  /** Null until a round has ended. Otherwise, some of the queues that it has waited for. */
  awaited: readonly QueueName[] | null = null;
  private readonly site: Site;
  private readonly copy: Copy;
  private isRetireSent = false;
  /** True if the copy has everything of a site that has retired. */
  private hasLastRound = false;

  constructor(site: Site, copy: Copy) {
    this.site = site;
    this.copy = copy;
  }

  /** Resolves when this site has stopped following. @throws LinkEnded, or an error of the database */
  async run(signal: AbortSignal): Promise<void> {
    const { site, copy } = this;
    const { clock } = site.node;
    const { exclude } = site.settings;
    this.checkDisk();
    using link = await site.call('rounds', signal);
    await this.accept(link.news);
    const follower = await Follower.start(copy, copiedQueues(exclude), {
      requestScans: (requests) => link.tell({ type: 'scans', requests }),
      onRound: (end, isComplete, awaited) => this.onRound(end, isComplete, awaited),
    });
    // Only the cursors of streams have no epoch.
    const streams = [...copy.cursors].flatMap(([id, { epoch, end }]) => (epoch === 0 ? [[id, end] as const] : []));
    link.tell({ type: 'follow', id: randomUUID(), exclude, timeMs: clock.wallMs(), streams });
    link.startBeats(() => clock.wallMs());
    while (site.role === 'standby' || site.role === 'switching') {
      const { head, body } = await link.next();
      this.checkDisk();
      if (head.type === 'stays') await this.giveUpSwitch(head.reason);
      else if (isOfRound(head)) await follower.onBlock({ head, body });
      if (head.type === 'end') await this.continueSwitch(link);
    }
  }

  private checkDisk(): void {
    if (this.site.node.broker.alarms.isRaised('disk')) throw new LinkEnded('the node with the copy has a disk alarm');
  }

  private async accept({ version, clusterId, role, generation, visits }: SiteNews): Promise<void> {
    const { state } = this.copy;
    if (version > BLOCKS_VERSION) throw new LinkEnded('the other site has a newer release: upgrade this one');
    if (state !== null && state.origin !== clusterId) {
      throw new LinkEnded('another cluster than the copied one answers. Take over, or reset this site to follow it');
    }
    if (visits < this.copy.visits) {
      throw new LinkEnded(
        'the other site runs on older data than the copy. Take over, or reset this site to follow it',
      );
    }
    if (role === 'active') await this.copy.setState({ origin: clusterId, generation, round: state?.round ?? null });
    else if (state === null) throw new LinkEnded(`the other site is not active: its role is '${role}'`);
  }

  private onRound({ isLast, skipped }: RoundEnd, isComplete: boolean, awaited: readonly QueueName[]): void {
    this.awaited = awaited;
    this.hasLastRound = isComplete && isLast && (skipped.length === 0 || this.site.record.acceptsLoss === true);
  }

  private async continueSwitch(link: Link): Promise<void> {
    const { site, copy } = this;
    const { record } = site;
    if (record.role !== 'switching') return;
    if (this.hasLastRound) return site.put(takingOver(record, copy.state!));
    if (!this.isRetireSent) link.tell({ type: 'retire', acceptsLoss: record.acceptsLoss === true });
    this.isRetireSent = true;
  }

  private async giveUpSwitch(refusal: string): Promise<void> {
    const { record } = this.site;
    this.isRetireSent = false;
    if (record.role === 'switching') await this.site.put({ ...record, role: 'standby', refusal });
  }
}

export function takingOver({ copy }: SiteRecord, { origin, generation }: Omit<CopyState, 'round'>): SiteRecord {
  return { role: 'taking-over', generation: generation + 1, partner: origin, copy: copy! };
}

function isOfRound(head: LinkHead): head is RoundHead {
  return ['begin', 'taps', 'changes', 'scan', 'rows', 'chunks', 'stream', 'rewind', 'end'].includes(head.type);
}
