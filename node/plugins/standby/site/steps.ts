/**
 * The steps of `warrenctl standby`. Each one checks that it is safe, and then stores the next role, on which the keeper
 * acts. A step that was taken already succeeds again.
 */
import { randomUUID } from 'node:crypto';
import { nodeNameOf } from '../../../../cluster/metadata/node-names.ts';
import type { SiteRecord } from '../../../../cluster/metadata/site.ts';
import { totalQueueCount } from '../../../../cluster/metadata-client.ts';
import type { CursorRows } from '../../../../proto/standby/calls.ts';
import { isSaved } from '../../../admin/backup/header.ts';
import type { Download } from '../../../admin/operations.ts';
import { AdminRefusal } from '../../../base/admin-refusal.ts';
import { count, duration, names, queueNames } from '../../../base/words.ts';
import { takingOver } from './following.ts';
import type { CopyStatus } from './keeper.ts';
import { LinkEnded } from './link.ts';
import { ACCEPT, lossesOf } from './losses.ts';
import type { Site } from './site.ts';
import { hasCopy } from './status.ts';
import { unsentOf } from './unsent.ts';

/** A standby with less lag follows a site that works. */
const CURRENT_MS = 5000;
/** A load balancer may need several calls to reach the node that has the final cursors. */
const CURSOR_CALLS_MIN = 12;

export class Steps {
  private readonly site: Site;
  /** Resolves with null if the node with the copy does not answer. */
  private readonly copyStatus: () => Promise<CopyStatus | null>;
  /** The record of the retired site whose unsent messages this node has handed out. */
  private savedRecord: SiteRecord | null = null;

  constructor(site: Site, copyStatus: Steps['copyStatus']) {
    this.site = site;
    this.copyStatus = copyStatus;
  }

  /** Resolves with the role of the site. @throws AdminRefusal */
  async run(step: string, acceptsLoss: boolean): Promise<{ readonly role: string }> {
    this.site.checkFeature();
    await this.site.node.metadata.catchUp();
    if (step === 'follow') await this.follow(acceptsLoss);
    else if (step === 'switch') await this.switch(acceptsLoss);
    else if (step === 'take_over') await this.takeOver(acceptsLoss);
    else if (step === 'retire') await this.retire(acceptsLoss);
    else if (step === 'empty') await this.empty();
    else throw refusal(`step '${step}': expected follow, switch, take_over, retire or empty`);
    return { role: this.site.role };
  }

  private async follow(acceptsLoss: boolean): Promise<void> {
    const { site } = this;
    const { record, node } = site;
    if (record.role !== 'active') return this.followAgain(record, acceptsLoss);
    const copy = this.newCopy();
    const other = await site.ask();
    if (other === null) throw new AdminRefusal('no-peer', site.problem!);
    if (other.role !== 'active') throw refusal(`the other site is not active: its role is '${other.role}'`);
    const { length } = await node.operations.objects.survey().clients('connections', ['name'], null);
    if (length > 0) throw refusal(`a standby serves no clients, and this site has ${count(length, 'connection')}`);
    const losses = await lossesOf(node, () => false);
    if (losses !== null) throw new AdminRefusal('not-empty', `a standby must be empty, and this site has ${losses}`);
    const queueCount = totalQueueCount(node.metadata.view);
    if (queueCount > 0 && !acceptsLoss) {
      const what = `a takeover would replace all definitions of this site, which has ${count(queueCount, 'queue')}`;
      throw new AdminRefusal('not-empty', `${what}. ${ACCEPT}`);
    }
    await site.put({ role: 'standby', generation: other.generation, copy });
  }

  /** Gives up a switch, or begins a new copy if the node with the old one has left the cluster. */
  private async followAgain({ role, generation, copy }: SiteRecord, acceptsLoss: boolean): Promise<void> {
    const { site } = this;
    if (role === 'closing' || copy === undefined) throw this.wrongRole('Use warrenctl standby rejoin');
    if (site.node.metadata.view.get('nodes', copy.nodeId) !== null) {
      if (role === 'taking-over') throw this.wrongRole('Wait for the end of the takeover');
      if (role === 'switching') await site.put({ role: 'standby', generation, copy });
      return;
    }
    if (role === 'taking-over') await this.checkEmpty(acceptsLoss);
    const isFilled = role === 'taking-over' || role === 'emptying';
    await site.put({ role: isFilled ? 'emptying' : 'standby', generation, copy: this.newCopy() });
  }

  private async switch(acceptsLoss: boolean): Promise<void> {
    const { site } = this;
    const { role, generation, copy, takeover } = site.record;
    if (role === 'taking-over' || (role === 'active' && takeover !== undefined)) return;
    if (role !== 'standby' && role !== 'switching') throw this.wrongRole('Run the command on the standby');
    const status = await this.askKeeper();
    if (role === 'standby' && !isCurrent(status)) {
      const lag = status.round === null ? 'no round is complete' : `the lag is ${duration(status.round.lagMs)}`;
      const reason = status.isConnected || status.round === null ? lag : 'the sites are not connected';
      throw new AdminRefusal(
        'unavailable',
        `a switch needs a current copy, but ${reason}: see warrenctl standby status`,
      );
    }
    if (status.skippedCount > 0 && !acceptsLoss) {
      throw refusal(
        `the standby may lack messages of ${queueNames(status.skipped)}, which the first site cannot read. ${ACCEPT}`,
      );
    }
    await this.checkEmpty(acceptsLoss);
    if (site.role === role) await site.put({ role: 'switching', generation, copy: copy!, acceptsLoss });
  }

  private async takeOver(acceptsLoss: boolean): Promise<void> {
    const { site } = this;
    const { role, takeover } = site.record;
    if (role === 'taking-over' || (role === 'active' && takeover !== undefined)) return;
    if (role === 'retired' || role === 'closing') return this.resume(acceptsLoss);
    if (role !== 'standby' && role !== 'switching') throw this.wrongRole('Run the command on the standby');
    const status = await this.askKeeper();
    if (status.round === null) {
      if (acceptsLoss) return site.put({ ...site.record, role: 'active' });
      throw refusal('no round is complete, so there is no copy. To serve clients without it, add --accept-loss');
    }
    if (role === 'standby' && isCurrent(status) && (await site.ask())?.role === 'active') {
      throw refusal(
        'the other site works, and a takeover would lose its latest messages. Use warrenctl standby switch',
      );
    }
    await this.checkEmpty(acceptsLoss);
    if (site.role === role) await site.put(takingOver(site.record, status.source!));
  }

  /** Makes a site active again whose successor is lost. */
  private async resume(acceptsLoss: boolean): Promise<void> {
    const { site } = this;
    const other = await site.ask();
    const { role, generation, partner } = site.record;
    if (other !== null && other.role !== 'standby' && (partner === undefined || other.clusterId === partner)) {
      throw refusal(
        `the other site answers, and its role is '${other.role}'. Finish the switch there, or use warrenctl standby rejoin`,
      );
    }
    if (role === 'closing') return site.put({ ...site.record, role: 'active' });
    if (!acceptsLoss)
      throw refusal(`this site has retired, and lacks the messages that the other one has got since. ${ACCEPT}`);
    await site.put({ role: 'active', generation: generation + 1, partner: partner! });
  }

  /** The first step of `rejoin`. */
  private async retire(acceptsLoss: boolean): Promise<void> {
    const { site } = this;
    if (site.record.role === 'emptying' || site.record.role === 'standby') return;
    if (hasCopy(site.record.role)) throw this.wrongRole('To give up a switch, use warrenctl standby follow');
    this.newCopy();
    const other = await site.ask();
    if (other === null) throw new AdminRefusal('no-peer', site.problem!);
    if (other.role !== 'active' || other.predecessor !== site.clusterId || other.generation < site.record.generation) {
      throw refusal(`the other site has not taken over from this one: its role is '${other.role}'`);
    }
    await site.put({ role: 'retired', generation: other.generation, partner: other.clusterId });
    const open = await site.whenClosed();
    if (open.length > 0)
      throw new AdminRefusal('unavailable', `${names(open)} did not close all clients and tasks in time`);
    const losses = acceptsLoss ? null : await lossesOf(site.node, isSaved);
    if (losses !== null)
      throw refusal(`the file would lack ${losses}, which are transient, or dead letters without a route. ${ACCEPT}`);
  }

  /** The second step of `rejoin`: returns a backup of the messages that the other site has not got. @throws AdminRefusal */
  async exportUnsent(): Promise<Download> {
    const { record, node } = this.site;
    if (record.role !== 'retired') throw this.wrongRole('Only a retired site has unsent messages');
    const cursors = await this.finalCursors();
    const backup = (await node.operations.backups()).backup(null, node.operations.objects.survey());
    const onSaved = (): void => {
      this.savedRecord = record;
    };
    return (async function* () {
      if (cursors === null) yield 'The other site does not say what it has got, so the file has all messages';
      yield* unsentOf(backup, node.metadata.view, new Map(cursors));
      onSaved();
    })();
  }

  /** The last step of `rejoin`. */
  private async empty(): Promise<void> {
    const { site } = this;
    const { record } = site;
    if (record.role === 'emptying' || record.role === 'standby') return;
    if (record !== this.savedRecord) throw refusal('the unsent messages are not saved: use warrenctl standby rejoin');
    if ((await site.ask())?.role !== 'active')
      throw new AdminRefusal('no-peer', site.problem ?? 'the other site is not active');
    await site.put({ role: 'emptying', generation: record.generation, copy: this.newCopy() });
  }

  private async finalCursors(): Promise<CursorRows | null> {
    const { site } = this;
    for (let left = Math.max(CURSOR_CALLS_MIN, site.settings.otherSite.length); left > 0; left--, site.skipAddress()) {
      try {
        using link = await site.call('cursors');
        const { cursors } = await link.expect('cursors');
        if (cursors !== null) return cursors;
      } catch (error) {
        if (!(error instanceof LinkEnded)) throw error;
        throw new AdminRefusal('no-peer', `the other site does not say what it has got: ${error.message}`);
      }
    }
    return null;
  }

  /** An operator or a boot file may have filled the standby, and a takeover deletes everything. */
  private async checkEmpty(acceptsLoss: boolean): Promise<void> {
    const losses = acceptsLoss ? null : await lossesOf(this.site.node, () => false);
    if (losses !== null) throw new AdminRefusal('not-empty', `this site would lose its own ${losses}. ${ACCEPT}`);
  }

  private async askKeeper(): Promise<CopyStatus> {
    const status = await this.copyStatus();
    if (status?.isReadable === true) return status;
    const name = nodeNameOf(this.site.node.metadata.view, this.site.record.copy!.nodeId);
    const reason = status === null ? 'does not answer' : `cannot read it: ${status.problem}`;
    throw new AdminRefusal('unavailable', `the copy is on node ${name}, which ${reason}`);
  }

  private newCopy(): NonNullable<SiteRecord['copy']> {
    const { nodeId, stores } = this.site.node;
    if (stores.kind !== 'disc' || stores.dataDir === null) throw refusal('this node stores no data: use a disc node');
    return { nodeId, id: randomUUID() };
  }

  private wrongRole(advice: string): AdminRefusal {
    return refusal(`the role of this site is '${this.site.role}'. ${advice}`);
  }
}

function isCurrent({ isConnected, round }: CopyStatus): boolean {
  return isConnected && round !== null && round.lagMs < CURRENT_MS;
}

function refusal(text: string): AdminRefusal {
  return new AdminRefusal('invalid', text);
}
