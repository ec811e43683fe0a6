/**
 * Does the work of the stored role on the node that keeps the copy: empties the site, follows the other one, or takes
 * over. Commands only change that role, so the work continues after the end of a command or a restart of the node.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { nodeNameOf } from '../../../../cluster/metadata/node-names.ts';
import type { SiteRecord, SiteRole } from '../../../../cluster/metadata/site.ts';
import { InvariantViolation } from '../../../../proto/base/invariant.ts';
import { errorText } from '../../../../proto/base/text/error-text.ts';
import type { QueueName } from '../../../../proto/standby/blocks.ts';
import type { CursorRows, SiteNews } from '../../../../proto/standby/calls.ts';
import { AdminRefusal } from '../../../base/admin-refusal.ts';
import type { Copy, CopyState } from '../copy/copy.ts';
import { exportCopy } from '../copy/export.ts';
import type { CopyFolder } from './copy-folder.ts';
import { Following } from './following.ts';
import { LinkEnded } from './link.ts';
import type { Site } from './site.ts';
import { emptyVhosts, takeOver } from './takeover.ts';

const USES_COPY: readonly SiteRole[] = ['standby', 'switching', 'taking-over'];
const RETRY_MS = 1000;
/** An answer between nodes names at most this many queues or policies. */
const NAMED_MAX = 100;

/** What only the node with the copy knows. */
export interface CopyStatus {
  /** If false, nothing is known about the copy. */
  readonly isReadable: boolean;
  /** Null until the first site has answered. */
  readonly source: Omit<CopyState, 'round'> | null;
  /** Null until a round is complete. */
  readonly round: { readonly timeMs: number; readonly lagMs: number; readonly bytes: number } | null;
  readonly isConnected: boolean;
  readonly queueCount: number;
  readonly skippedCount: number;
  readonly skipped: readonly QueueName[];
  readonly awaited: readonly QueueName[];
  /** The policies that name nodes of the first site. */
  readonly nodePolicies: readonly string[];
  readonly restoredBytes: number;
  readonly problem: string | null;
}

export class Keeper {
  private readonly site: Site;
  /** Null on a node that keeps no data. */
  private readonly folder: CopyFolder | null;
  private readonly running: Promise<void>;
  private following: Following | null = null;
  private problem: string | null = null;
  private restoredBytes = 0;

  constructor(site: Site, folder: CopyFolder | null) {
    this.site = site;
    this.folder = folder;
    this.running = folder === null ? Promise.resolve() : this.run(folder);
  }

  /** Call it after the signal of the site is aborted. */
  async stop(): Promise<void> {
    await this.running;
    await this.folder?.close();
  }

  /** Returns the id of the copy if this node keeps it. */
  private get copyId(): string | null {
    const { copy } = this.site.record;
    return copy?.nodeId === this.site.node.nodeId ? copy.id : null;
  }

  async status(): Promise<CopyStatus> {
    const { copyId, site } = this;
    const hasCopy = copyId !== null && USES_COPY.includes(site.role);
    // `run` meets the same fault of the disk, and reports it.
    const copy = hasCopy ? await this.folder?.open(copyId).catch(() => null) : null;
    const state = copy?.state ?? null;
    const round = state?.round ?? null;
    const lagMs = Math.max(0, this.site.node.clock.wallMs() - (round?.standbyTimeMs ?? 0));
    return {
      isReadable: Boolean(copy),
      source: state && { origin: state.origin, generation: state.generation },
      round: round && { timeMs: round.timeMs, lagMs, bytes: round.bytes },
      isConnected: Boolean(this.following?.awaited),
      queueCount: copy?.cursors.size ?? 0,
      skippedCount: round?.skipped.length ?? 0,
      skipped: round?.skipped.slice(0, NAMED_MAX) ?? [],
      awaited: this.following?.awaited ?? [],
      nodePolicies: copy?.nodePolicies().slice(0, NAMED_MAX) ?? [],
      restoredBytes: this.restoredBytes,
      problem: this.following?.awaited ? null : this.problem,
    };
  }

  /** @throws AdminRefusal */
  async export(): Promise<AsyncIterable<Buffer>> {
    const { record, node } = this.site;
    if (record.copy === undefined || !(USES_COPY.includes(record.role) || record.takeover?.keepsCopy === true)) {
      throw new AdminRefusal('invalid', `this site has no copy of another one: its role is '${record.role}'`);
    }
    if (this.copyId === null || this.folder === null) {
      const name = nodeNameOf(node.metadata.view, record.copy.nodeId);
      throw new AdminRefusal('invalid', `the copy is on node ${name}: run the command there`);
    }
    const copy = await this.folder.open(record.copy.id);
    if (!copy.state?.round)
      throw new AdminRefusal('unavailable', 'no round is complete yet: see warrenctl standby status');
    return exportCopy(copy);
  }

  /** The old site deletes the messages behind these cursors, so they must have arrived in the queues of this site. */
  async finalCursors(caller: SiteNews): Promise<CursorRows | null> {
    const { copyId, folder, site } = this;
    if (copyId === null || site.role !== 'active' || site.record.takeover?.keepsCopy !== false) return null;
    const final = (await folder?.cursors(copyId)) ?? null;
    // A site that runs on older data has given the same positions to other messages.
    return final === null || caller.visits < final.visits ? null : final.cursors;
  }

  private async run(folder: CopyFolder): Promise<void> {
    const { site } = this;
    let changed = Promise.withResolvers<void>();
    const wake = (): void => changed.resolve();
    site.watchers.add(wake);
    site.signal.addEventListener('abort', wake);
    while (!site.signal.aborted) {
      const [{ record }, { copyId }] = [site, this];
      changed = Promise.withResolvers();
      try {
        if (copyId === null) await folder.close();
        else await this.work(folder, copyId, record);
        this.problem = null;
        await changed.promise;
      } catch (error) {
        if (error instanceof InvariantViolation) throw error;
        await this.onFault(folder, error);
        if (site.record === record && !site.signal.aborted)
          await pause(RETRY_MS, null, { signal: site.signal }).catch(() => {});
      }
    }
  }

  private async work(folder: CopyFolder, copyId: string, record: SiteRecord): Promise<void> {
    const { site } = this;
    if (record.role === 'standby' || record.role === 'switching') await this.follow(await folder.open(copyId));
    else if (record.role === 'taking-over') await this.takeOver(folder, copyId, record);
    else if (record.role === 'emptying') {
      await folder.close();
      await emptyVhosts(site.node);
      await site.put({ ...record, role: 'standby' });
    } else if (record.takeover?.keepsCopy !== true) await folder.deleteCopy(copyId);
  }

  /** A fault of the link, the disk or the cluster. After one of the database, the copy in memory may be ahead of it. */
  private async onFault(folder: CopyFolder, error: unknown): Promise<void> {
    const { site } = this;
    const problem = errorText(error);
    if (!(error instanceof LinkEnded || error instanceof AdminRefusal)) await folder.close();
    if (problem !== this.problem && !site.signal.aborted) site.node.log.warn(`standby: ${problem}`);
    this.problem = problem;
    site.skipAddress();
  }

  private async follow(copy: Copy): Promise<void> {
    const { site } = this;
    const ended = new AbortController();
    const { copyId } = this;
    const watcher = (): void => {
      if ((site.role !== 'standby' && site.role !== 'switching') || this.copyId !== copyId) ended.abort();
    };
    site.watchers.add(watcher);
    watcher(); // the role may have changed while the copy was opened
    this.following = new Following(site, copy);
    try {
      await this.following.run(AbortSignal.any([ended.signal, site.signal]));
    } catch (error) {
      if (!(error instanceof LinkEnded)) throw error;
      await this.saveCursors(copy);
      if (!ended.signal.aborted) throw error;
    } finally {
      site.watchers.delete(watcher);
      this.following = null;
    }
    await this.saveCursors(copy);
  }

  private async saveCursors(copy: Copy): Promise<void> {
    copy.saveCursors();
    await copy.store.flush();
  }

  private async takeOver(folder: CopyFolder, copyId: string, record: SiteRecord): Promise<void> {
    const { site } = this;
    const copy = await folder.open(copyId);
    if (!copy.state?.round) throw new AdminRefusal('unavailable', 'the copy has no complete round');
    const cursors = copy
      .queues()
      .flatMap(({ id }) => (copy.cursors.has(id) ? [[id, copy.cursors.get(id)!] as const] : []));
    await folder.saveCursors(copyId, { visits: copy.visits, cursors });
    this.restoredBytes = 0;
    const takeover = await takeOver(site.node, copy, site.signal, (bytes) => {
      this.restoredBytes += bytes;
    });
    await site.put({ ...record, role: 'active', takeover });
  }
}
