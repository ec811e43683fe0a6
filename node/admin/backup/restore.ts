/**
 * Loads a backup: checks the queues, imports the definitions, writes the messages, and then starts shovels and federation.
 *
 * The restore is an idempotent publisher whose id follows from the backup, and whose sequence is the number of a message in
 * its queue. So a repetition adds only what a queue lacks, and the id tells the messages of the backup from others. An empty
 * queue gets an id that it does not know yet, because it may have been purged. A stream drops repetitions by their offsets.
 */
import type { QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import { isInternalQueue } from '../../../cluster/metadata/internal-queue.ts';
import { MetadataUnavailable } from '../../../cluster/metadata-client.ts';
import { decodeChunks, decodeMessages } from '../../../proto/backup/contents.ts';
import { BadBackup, type Frame, FrameKind, FrameReader } from '../../../proto/backup/frames.ts';
import { AddressCache } from '../../../proto/entry/address-cache.ts';
import { labelOf, setBindingOrder } from '../../../proto/entry/envelope.ts';
import { KEYED_ID_MIN, type Message } from '../../../proto/entry/message.ts';
import { AdminRefusal } from '../../base/admin-refusal.ts';
import { Slices } from '../../base/slices.ts';
import { count, queueNames, shortened } from '../../base/words.ts';
import { Refusal } from '../../broker/base/refusal.ts';
import { LengthLimits } from '../../broker/queue/contents/length-limits.ts';
import type { LiveQueue } from '../../broker/queue/live-queue.ts';
import { piecesOf, raiseTracking } from '../../broker/stream/copying.ts';
import { isStream, type Stream } from '../../broker/stream/stream.ts';
import type { DefinitionOperations } from '../definitions/definition-operations.ts';
import { propose } from '../metadata-proposer.ts';
import { ATTEMPTS_MAX, type Header, type SavedQueue, type SavedTracking } from './header.ts';
import { checkAnnounced, parsePayload } from './json-payload.ts';
import { type Leaders, unavailable } from './leaders.ts';
import { Loader, WINDOW_BYTES } from './loader.ts';
import { RestoredAccess } from './restore-access.ts';
import { RestoredDefinitions } from './restore-definitions.ts';
import { RestoreHistory } from './restore-history.ts';
import { type Selected, Selection } from './selection.ts';

/** Maximum number of lines about definitions, and about queues. All travel in one reply. */
const LINES_MAX = 1000;

export interface RestoreOptions extends Selected {
  readonly withAccess: boolean;
  /** Makes the same checks, and changes nothing. */
  readonly isDryRun: boolean;
}

/** `notes` are warnings. `lines` list the restored items, or in a dry run the planned ones. `summary` counts messages. */
export type RestoreResult = Readonly<Record<'notes' | 'lines', readonly string[]> & { summary: string }>;

interface Target {
  readonly saved: SavedQueue;
  publisherId: number;
  /** The messages of the file so far. */
  count: number;
  bodyBytes: number;
  /** True if the queue has messages of this backup already. */
  isResumed: boolean;
}

export class Restore {
  private readonly leaders: Leaders;
  private readonly definitions: RestoredDefinitions;
  private readonly isCancelled: () => boolean;
  private readonly options: RestoreOptions;
  private readonly selection: Selection;
  private readonly slices = new Slices();
  private readonly addresses = new AddressCache();
  /** By the number of the queue in the file. Null if it is not selected. */
  private readonly targets: (Target | null)[] = [];
  private readonly notes = new Set<string>();
  /** The reader ensures that it comes first. */
  private header!: Header;
  private history!: RestoreHistory;
  private access!: RestoredAccess;
  /** True if a queue has had messages of this backup before. */
  private isRepeated = false;
  private loader: Loader | null = null;

  constructor(
    leaders: Leaders,
    definitions: DefinitionOperations,
    isCancelled: () => boolean,
    options: RestoreOptions,
  ) {
    this.options = options;
    this.selection = new Selection(leaders.parts.metadata.view, options);
    this.leaders = leaders;
    this.definitions = new RestoredDefinitions(leaders.parts, definitions, options.isDryRun);
    this.isCancelled = isCancelled;
  }

  /** Resolves when all messages are confirmed. @throws AdminRefusal */
  async run(parts: AsyncIterable<Buffer>): Promise<RestoreResult> {
    const reader = new FrameReader(checkAnnounced);
    try {
      for await (const part of parts) for (const frame of reader.push(part)) await this.onFrame(frame);
      reader.end();
      this.selection.checkFound();
      await this.loader?.drain(0);
      this.noteOverflows();
      await this.definitions.activate({ sessions: this.header.sessions, parameters: this.access.parameters() });
      if (!this.options.isDryRun) await this.history.end(this.access.vhostsWithoutPermissions);
      const notes = [
        ...this.selection.notes.slice(0, LINES_MAX),
        ...this.definitions.notes,
        ...this.notes,
        ...this.access.notes(),
      ];
      this.definitions.checkComplete(notes);
      return {
        notes,
        lines: [this.definitions.changes, this.definitions.effects, this.queueLines()].flatMap((lines) =>
          shortened(lines, LINES_MAX),
        ),
        summary: this.summary(reader.messageCount),
      };
    } catch (error) {
      if (error instanceof BadBackup) throw new AdminRefusal('invalid', `the backup ${error.message}`);
      throw error instanceof Refusal || error instanceof MetadataUnavailable ? unavailable(error.message) : error;
    } finally {
      this.loader?.close();
    }
  }

  private async onFrame({ kind, queue: index, count: messageCount, payload }: Frame): Promise<void> {
    if (kind === FrameKind.header) return this.begin(await parsePayload(payload));
    if (kind === FrameKind.queue) return this.addTargets([this.selection.targetOf(await parsePayload(payload))]);
    if (kind === FrameKind.trailer) return;
    const target = this.targets[index];
    if (target === undefined) throw new BadBackup(`has messages for the unknown queue ${index}`);
    if (target === null) return;
    const opened = this.options.isDryRun ? null : await this.open(target.saved);
    if (opened === null || kind === FrameKind.chunks) target.count += messageCount;
    if (opened === null) {
      for (const { bodyBytes } of kind === FrameKind.messages ? decodeMessages(payload, this.addresses) : [])
        target.bodyBytes += bodyBytes;
      return;
    }
    const { queue, loader } = opened;
    if (!isStream(queue)) {
      await loader.drain(WINDOW_BYTES);
      queue.touch(); // for x-expires
      this.publish(target, loader, decodeMessages(payload, this.addresses));
    } else if (kind === FrameKind.chunks) {
      await loader.drain(WINDOW_BYTES);
      for (const run of decodeChunks(payload)) {
        await this.slices.pause();
        for (const piece of piecesOf(this.writerName, run)) {
          await this.slices.pause();
          loader.append(queue, piece);
        }
      }
    } else {
      await loader.drain(0);
      await this.track(queue, await parsePayload(payload));
    }
  }

  private async begin(whole: Header): Promise<void> {
    await this.leaders.checkCluster();
    const header = this.selection.narrow(whole);
    const targets = header.queues.map((saved) => this.selection.targetOf(saved));
    const queues = targets.filter((saved) => saved !== null);
    this.header = header;
    const copied = this.leaders.whyCopied((vhost) => queues.some((saved) => saved.vhost === vhost));
    if (copied !== null) throw unavailable(`no client would get the restored messages: ${copied}`);
    await this.addTargets(targets);
    await this.importDefinitions({ ...header, queues }, whole);
    for (const saved of queues) await this.pauseAsSaved(saved);
  }

  /** @param header the selected part of `whole` */
  private async importDefinitions(header: Header, whole: Header): Promise<void> {
    const { parts } = this.leaders;
    const { withAccess, isDryRun } = this.options;
    const history = new RestoreHistory(parts, header, whole);
    const mayHaveMessages = (queue: QueueDefinition) => this.mayHaveMessages(queue);
    this.history = history;
    this.access = new RestoredAccess(parts.metadata.view, {
      header,
      savedQueues: whole.queues,
      history,
      withAccess,
      mayHaveMessages,
    });
    const lists = await this.access.definitions();
    for (const problem of this.access.problems) this.definitions.problems.add(problem);
    if (!isDryRun) await history.begin();
    await this.definitions.import(lists, header);
  }

  private async mayHaveMessages(definition: QueueDefinition): Promise<boolean> {
    const queue = this.find(definition);
    if (queue === null) return false;
    try {
      if (isStream(queue)) return (await queue.streamStatus()).nextOffset > 0;
      return ((await this.leaders.ask(queue, { type: 'state', backupId: this.header.id }))?.count ?? 0) > 0;
    } catch (error) {
      if (error instanceof AdminRefusal || error instanceof Refusal) return true; // it is down
      throw error;
    }
  }

  /** Call it before the queue gets its messages. @throws AdminRefusal */
  private async pauseAsSaved(saved: SavedQueue): Promise<void> {
    if (saved.isPaused !== true || this.definitions.isLeftOut(saved)) return;
    if (this.options.isDryRun) return void this.notes.add(`${queueNames([saved])} would be paused`);
    const found = this.find(saved);
    if (found === null) return;
    const queue = { vhost: saved.vhost, name: saved.name, id: found.id };
    await propose(this.leaders.parts.metadata, { type: 'pause-queue', queue, isPaused: true });
    this.notes.add(`${queueNames([saved])} is paused, as it was during the backup`);
  }

  /** @throws AdminRefusal not-empty */
  private async addTargets(queues: readonly (SavedQueue | null)[]): Promise<void> {
    const { id: backupId } = this.header;
    const occupied: SavedQueue[] = [];
    const filled: LiveQueue[] = [];
    const emptied: SavedQueue[] = [];
    for (const saved of queues) {
      const target = saved && { saved, publisherId: backupId, count: 0, bodyBytes: 0, isResumed: false };
      this.targets.push(target);
      if (saved === null || target === null) continue;
      const queue = this.find(saved);
      if (queue === null) continue;
      if (isStream(queue)) {
        if (await this.streamHasOthers(queue)) occupied.push(saved);
        target.isResumed = (await queue.streamStatus()).nextOffset > 0;
        continue;
      }
      const state = await this.leaders.ask(queue, { type: 'state', backupId });
      if (state === null) continue;
      if (state.attempts === ATTEMPTS_MAX)
        throw unavailable(`${queueNames([saved])} was restored too often: delete it`);
      target.isResumed = state.count > 0;
      this.isRepeated ||= state.attempts > 0;
      target.publisherId += state.count === 0 ? state.attempts : Math.max(0, state.attempts - 1);
      if (state.transientCount > 0) occupied.push(saved);
      else if (state.count > 0) filled.push(queue);
      else if (state.attempts > 0) emptied.push(saved);
    }
    if (emptied.length > 0) {
      const repeats = 'Those that were consumed or dead-lettered arrive twice';
      this.notes.add(`the messages of ${queueNames(emptied, 20)} were restored before, and were gone. ${repeats}`);
    }
    for (const queue of filled) if (await this.hasOthers(queue)) occupied.push(queue.definition);
    if (occupied.length === 0) return;
    const remedy =
      'Restore single queues with --queue, and with --to-queue if they are not empty, or use another cluster';
    throw new AdminRefusal(
      'not-empty',
      `${queueNames(occupied, 20)} ${occupied.length === 1 ? 'is' : 'are'} not empty. ${remedy}`,
    );
  }

  private async hasOthers(queue: LiveQueue): Promise<boolean> {
    const { id } = this.header;
    const isOfExchange = queue.definition.exchange !== undefined;
    const isOther = (message: Message): boolean => {
      const { publisherId, deaths } = message;
      if (publisherId >= id && publisherId < id + ATTEMPTS_MAX) return false;
      if (isOfExchange) return !this.isRepeated && !labelOf(message).isFromTask;
      // Restored messages may have been dead-lettered since, or released by an exchange.
      return !this.isRepeated || (deaths === 0 && publisherId < KEYED_ID_MIN);
    };
    for await (const { payload } of this.leaders.slices({ queue, cursors: {} })) {
      if (decodeMessages(payload, this.addresses).some(isOther)) return true;
    }
    return false;
  }

  private async streamHasOthers(stream: Stream): Promise<boolean> {
    const { nextOffset } = await stream.streamStatus();
    return nextOffset > Number((await stream.querySequence(this.writerName)) ?? -1) + 1;
  }

  private get writerName(): string {
    return `warren.restore.${this.header.id.toString(36)}`;
  }

  private find(saved: SavedQueue): LiveQueue | null {
    const vhost = this.leaders.parts.broker.topology.vhosts.get(saved.vhost);
    return (isInternalQueue(saved) ? vhost?.internalQueues : vhost?.queues)?.get(saved.name)?.queue ?? null;
  }

  /** Returns null for a queue that is left out. */
  private async open(saved: SavedQueue): Promise<{ queue: LiveQueue; loader: Loader } | null> {
    if (this.definitions.isLeftOut(saved)) return null;
    if (this.loader?.queue.id !== this.find(saved)?.id) {
      await this.loader?.drain(0);
      this.loader?.close();
      this.loader = null;
    }
    if (this.find(saved) === null) {
      await this.definitions.declareQueue(saved);
      if (this.definitions.isLeftOut(saved)) return null;
      await this.pauseAsSaved(saved);
    }
    const queue = this.find(saved);
    if (queue === null) throw unavailable(`${queueNames([saved])} was deleted during the restore`);
    this.loader ??= new Loader(this.leaders, queue, this.isCancelled);
    return { queue, loader: this.loader };
  }

  private publish(target: Target, loader: Loader, messages: readonly Message[]): void {
    const { vhost, exchange } = target.saved;
    const owner =
      exchange === undefined
        ? undefined
        : this.leaders.parts.broker.topology.vhosts.get(vhost)?.exchanges.get(exchange);
    for (const message of messages) {
      if (owner !== undefined) setBindingOrder(message, owner.bindingOrder);
      message.publisherId = target.publisherId;
      message.sequence = ++target.count;
      message.isRepeated = true; // a consumer may have got it before or after the backup
      target.bodyBytes += message.bodyBytes;
      loader.publish(message);
    }
  }

  private async track(stream: Stream, { offsets, writers, firstOffset = 0 }: SavedTracking): Promise<void> {
    if (firstOffset > (await stream.streamStatus()).nextOffset) {
      stream.skipTo(this.writerName, firstOffset);
      await stream.tracking(); // it answers after the commit
    }
    // Without a first offset, a stream that was saved without messages begins at 0 again.
    const isEmpty = (await stream.streamStatus()).nextOffset === 0;
    if (isEmpty && offsets.length > 0) {
      this.notes.add(`${queueNames([stream.definition])} is empty, so its stored offsets were left out`);
    }
    if (await this.streamHasOthers(stream)) {
      this.notes.add(`${queueNames([stream.definition])} has got other messages meanwhile, so its offsets may differ`);
    }
    await raiseTracking(stream, isEmpty ? [] : offsets, writers);
  }

  private noteOverflows(): void {
    const limits = new LengthLimits();
    for (const { saved, count, bodyBytes } of this.loaded()) {
      const settings = this.find(saved)?.settings;
      if (settings?.overflow !== 'drop-head') continue;
      limits.configure(settings);
      if (!limits.isOver(count, bodyBytes)) continue;
      const verb = this.options.isDryRun ? 'would remove' : 'has removed';
      this.notes.add(`the length limit of ${queueNames([saved])} ${verb} the oldest of its ${count} messages`);
    }
  }

  private loaded(): Target[] {
    return this.targets.flatMap((target) =>
      target === null || this.definitions.isLeftOut(target.saved) ? [] : target,
    );
  }

  private summary(savedCount: number): string {
    const loadedCount = this.loaded().reduce((sum, target) => sum + target.count, 0);
    const [load, leave] = this.options.isDryRun ? ['Would load', 'leave'] : ['Loaded', 'left'];
    const others = loadedCount < savedCount ? `, and ${leave} out ${savedCount - loadedCount} of other queues` : '';
    return `${load} ${loadedCount} of them${others}`;
  }

  private queueLines(): string[] {
    const { isDryRun, queue } = this.options;
    const targets = this.loaded().filter((target) => target.count > 0 || queue !== '');
    return targets.map(({ saved, count: messageCount, isResumed }) => {
      const what = `${isResumed ? 'the missing ones of ' : ''}${count(messageCount, 'message')}`;
      return `${isDryRun ? 'load' : 'loaded'} ${what} into ${queueNames([saved])}`;
    });
  }
}
