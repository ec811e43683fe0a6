/**
 * Keeps the bodies that arrive in pieces within the share of their vhost. Beyond it, a body goes to a temporary file. When
 * it is complete, it is read back as memory allows, one at a time and by turns of the vhosts. Nothing is reserved.
 *
 *   arriving --> writing --> arriving --> complete <--> held        the connection is read only in `arriving`
 *          \---> waiting --/
 *           \--> held ----/
 *
 * A body is `waiting` if it can get no file. One connection of each vhost may then finish a body in memory. It is closed
 * if it hardly sends anything while others wait.
 *
 * A large body is `held` while blocked messages use up the memory for waiting ones, because it would only join them. It
 * stays with the client, or in its file. It goes on if its queues take it. If they are not known yet, it goes on while the
 * node has memory to spare. The last of that memory is for connections whose previous body has passed during this shortage.
 */
import { errorText } from '../../../proto/base/text/error-text.ts';
import { dueMs } from '../../../proto/base/time/clock.ts';
import { delay, type TimerHandle, type Timers } from '../../base/timers.ts';
import { LARGE_BYTES } from '../../broker/base/loans.ts';
import type { MemoryHolder, Tenant } from '../../broker/front-end/client-memory.ts';
import type { BrokerForFrontEnds } from '../../broker/front-end/front-end.ts';
import type { SpoolHandle } from './spool-file.ts';
import { type BodyKeeper, SMALL_BYTES, type UnfinishedBody } from './unfinished-body.ts';

const TICK_MS = 50;
/** A body that stays in memory for this long goes to its file, unless the node holds little input. */
const SLOW_MS = 1000;
/** If memory does not become free, the next complete body is read anyway after `SLOW_MS`, plus its size at this speed. */
const FORCED_BYTES_PER_MS = 10_000;
/** While other messages wait for the disk, as much of the body counts this much more, because they will free memory. */
const UNWRITTEN_FACTOR = 10;
/** The memory that a message needs until it is stored, as a multiple of its size. */
const COPY_FACTOR = 2.5;
/** What writes may leave as garbage between two looks at the free memory. */
const GARBAGE_BYTES = 12 * 1024 * 1024;
/** Time between two collections, as a multiple of the duration of the last one. */
const COLLECT_PAUSE_FACTOR = 10;
/** The free space is known again this long after files were closed. */
const DISK_CHECK_MS = 2000;
/** The body that others wait for must grow by this much in this time. */
const PROGRESS_BYTES = 128 * 1024;
export const PROGRESS_MS = 10_000;
/** Time between two questions about the queues of a held body. */
const HELD_CHECK_MS = 200;

export interface SpoolHost {
  readonly broker: Pick<BrokerForFrontEnds, 'clock' | 'alarms' | 'clientMemory' | 'waitingMemory'>;
  readonly timers: Timers;
  readonly memory: { readonly roomBytes: number; collectEarly(): number };
  /** `spareBytes` is the free space above the alarm's limit. Null without a data directory. */
  readonly disk: { readonly spareBytes: number; readonly unwrittenBytes: number; onWrite(bytes: number): void } | null;
  readonly open: () => Promise<SpoolHandle>;
  readonly warn: (text: string) => void;
}

export class Spool implements BodyKeeper {
  private readonly host: SpoolHost;
  private readonly bodies = new Set<UnfinishedBody>();
  /** In the order of their turns. */
  private readonly complete = new Set<UnfinishedBody>();
  /** The body of each vhost that may grow in memory, with the time at which it last had `bytes`. */
  private readonly favoured = new Map<Tenant, { body: UnfinishedBody; bytes: number; sinceMs: number }>();
  /** The connections whose last body was completed while blocked messages filled their memory. */
  private readonly passed = new WeakSet<MemoryHolder>();
  /** One write runs at a time, so that the threads of Node.js stay free for the stores. */
  private writes: Promise<unknown> = Promise.resolve();
  private writingBytes = 0;
  private reading: UnfinishedBody | null = null;
  /** Since when the first complete body waits for memory. */
  private shortSinceMs: number | null = null;
  private diskCheckMs = 0;
  private heldCheckMs = 0;
  private spareCheckMs = 0;
  /** The free memory, read at most once in a tick. */
  private roomBytes: number | null = null;
  private collectMs = 0;
  private garbageBytes = 0;
  private isFailing = false;
  private timer: TimerHandle | null = null;

  constructor(host: SpoolHost) {
    this.host = host;
  }

  onGrown(body: UnfinishedBody): void {
    this.bodies.add(body);
    if (this.timer === null) this.wake(TICK_MS);
    if (body.state === 'arriving' && !this.hold(body) && !body.holder.hasSpareRoom) this.makeRoom(body);
  }

  private isShort({ vhost }: MemoryHolder): boolean {
    const waiting = this.host.broker.waitingMemory.of(vhost);
    return waiting.blockedCount > 0 && waiting.isFull;
  }

  /** Returns whether the node could keep this body if its queues were blocked. */
  private canSpare({ holder, bytes }: UnfinishedBody): boolean {
    const { memory, broker } = this.host;
    const neededBytes = bytes + (this.passed.has(holder) ? 0 : broker.waitingMemory.bytesMax);
    this.roomBytes ??= memory.roomBytes;
    if (this.roomBytes > COPY_FACTOR * neededBytes) return true;
    if (broker.clock.monotonicMs() < this.spareCheckMs) return false;
    this.spareCheckMs = broker.clock.monotonicMs() + SLOW_MS;
    return this.hasRoomFor(neededBytes);
  }

  /** Returns false if the body may go on. */
  private hold(body: UnfinishedBody): boolean {
    const { holder, reader, bytes } = body;
    if (bytes <= SMALL_BYTES || !this.isShort(holder)) return false;
    if (!(reader.mustWait(bytes) ?? !this.canSpare(body))) return false;
    this.endFavour(body);
    body.enter('held');
    return true;
  }

  onComplete(body: UnfinishedBody): void {
    this.complete.add(body);
    this.endFavour(body);
    this.wake(0);
  }

  forget(body: UnfinishedBody): void {
    if (!this.bodies.delete(body)) return;
    if (this.isShort(body.holder) && body.state !== 'held') this.passed.add(body.holder);
    else this.passed.delete(body.holder);
    this.complete.delete(body);
    this.endFavour(body);
  }

  private endFavour(body: UnfinishedBody): void {
    if (this.favoured.get(body.holder.tenant)?.body !== body) return;
    this.favoured.delete(body.holder.tenant);
    this.wake(0);
  }

  private wake(delayMs: number): void {
    this.timer?.cancel();
    this.timer = this.host.timers.after(delayMs, () => this.advance(this.host.broker.clock.monotonicMs()));
  }

  private advance(nowMs: number): void {
    const { clientMemory, alarms } = this.host.broker;
    this.timer = this.roomBytes = null;
    const checksHeld = nowMs >= this.heldCheckMs;
    if (checksHeld) this.heldCheckMs = nowMs + HELD_CHECK_MS;
    if (this.bodies.size > 0) this.wake(TICK_MS);
    if (alarms.reason?.includes('disk') === true) this.freeDisk(nowMs);
    if (alarms.reason === null && this.reading === null) this.readNext(nowMs);
    const isMuch = alarms.reason !== null || clientMemory.input > clientMemory.bytesMax / 8;
    for (const body of this.bodies) {
      body.sinceMs ??= nowMs;
      const isSlow = nowMs - body.sinceMs > SLOW_MS && body.sourceBytes + body.partBytes > SMALL_BYTES;
      const isInTheWay = isSlow || (body.state === 'complete' && !body.holder.hasSpareRoom);
      if (body.state === 'waiting' || (body.state === 'held' && checksHeld)) this.goOnWaiting(body, nowMs);
      else if (body.state !== 'held' && isMuch && isInTheWay && body !== this.reading) this.write(body);
    }
  }

  private makeRoom(body: UnfinishedBody): void {
    if (this.write(body)) return;
    const { holder } = body;
    // During an alarm, a complete message would only wait in memory.
    if (this.host.broker.alarms.reason === null)
      this.favoured.getOrInsert(holder.tenant, { body, bytes: -Infinity, sinceMs: 0 });
    body.enter(this.favoured.get(holder.tenant)?.body.holder === holder ? 'arriving' : 'waiting');
  }

  private goOnWaiting(body: UnfinishedBody, nowMs: number): void {
    if (this.hold(body)) return;
    if (this.complete.has(body)) body.enter('complete');
    else if (body.holder.hasSpareRoom) body.enter('arriving');
    else this.makeRoom(body);
    const favoured = this.favoured.get(body.holder.tenant);
    if (body.state !== 'waiting' || favoured === undefined) return;
    const { bytes, holder } = favoured.body;
    if (bytes >= favoured.bytes + PROGRESS_BYTES || this.host.broker.alarms.reason !== null) {
      Object.assign(favoured, { bytes, sinceMs: nowMs });
    } else if (nowMs >= dueMs(this.host.broker.clock, favoured.sinceMs, PROGRESS_MS)) {
      holder.refuse(
        `a message grew by less than ${PROGRESS_BYTES} bytes in ${PROGRESS_MS} ms, and others wait for its memory`,
      );
    }
  }

  /** Returns false if the body can get no file. The files of a vhost may use as much as remains free. */
  private write(body: UnfinishedBody): boolean {
    const { disk, open, warn } = this.host;
    const bytes = body.sourceBytes + body.partBytes;
    if (disk === null || body.source === null || bytes === 0 || body.file?.state === 'failed') return false;
    if (body.holder.tenant.file + 2 * bytes + this.writingBytes >= disk.spareBytes) return false;
    if (body.state !== 'complete') body.enter('writing');
    if (body.file?.state === 'writing') return true;
    body.takeParts();
    const { file } = body;
    if (file === null) return true; // the holder was refused
    file.state = 'writing';
    this.writingBytes += bytes;
    this.writes = file.work = this.writes.then(async () => {
      // Written parts are garbage, which must not raise the alarm.
      while (this.garbageBytes > GARBAGE_BYTES && !this.hasRoomFor(0)) await delay(this.host.timers, TICK_MS);
      this.garbageBytes += bytes;
      try {
        const writtenBytes = body.file === file ? await file.write(open) : 0;
        disk.onWrite(writtenBytes);
        if (body.file === file) body.onWritten(writtenBytes);
        file.state = 'idle';
        this.isFailing = false;
      } catch (error) {
        // A fault: no space, no descriptor, or a broken disk.
        if (!this.isFailing) warn(`large messages cannot use temporary files, and take turns: ${errorText(error)}`);
        file.state = 'failed';
        this.isFailing = true;
      }
      this.writingBytes -= bytes;
      if (body.file === file && body.state === 'writing') body.enter(file.state === 'idle' ? 'arriving' : 'waiting');
    });
    return true;
  }

  /** Reads the first body that fits, of those that are first in their vhost. */
  private readNext(nowMs: number): void {
    const tenants = new Set<Tenant>();
    const ready = [...this.complete].filter((body) => body.state === 'complete' && !this.hold(body));
    this.shortSinceMs = ready.length === 0 ? null : (this.shortSinceMs ?? nowMs);
    const unwrittenBytes = this.writingBytes + (this.host.disk?.unwrittenBytes ?? 0);
    for (const body of ready) {
      if (tenants.has(body.holder.tenant)) continue;
      const isFirst = tenants.add(body.holder.tenant).size === 1;
      const slowBytes = body.bytes + UNWRITTEN_FACTOR * Math.min(body.bytes, unwrittenBytes);
      const isForced = isFirst && nowMs - this.shortSinceMs! > SLOW_MS + slowBytes / FORCED_BYTES_PER_MS;
      const isSmall = body.bytes < Math.min(LARGE_BYTES, this.host.memory.roomBytes); // needs no room for garbage
      if (!isForced && !isSmall && !this.hasRoomFor(body.bytes)) continue;
      if (isFirst) this.shortSinceMs = null;
      void this.read(body);
      return;
    }
  }

  /** If there is no room, garbage is collected for the next call. */
  private hasRoomFor(bytes: number): boolean {
    const { memory, broker } = this.host;
    const hasRoom = memory.roomBytes > COPY_FACTOR * bytes + (this.writingBytes > 0 ? 2 * GARBAGE_BYTES : 0);
    if (!hasRoom && broker.clock.monotonicMs() < this.collectMs) return false;
    if (!hasRoom) this.collectMs = broker.clock.monotonicMs() + COLLECT_PAUSE_FACTOR * memory.collectEarly();
    this.garbageBytes = 0;
    return hasRoom;
  }

  private async read(body: UnfinishedBody): Promise<void> {
    const { file, holder, bytes, onRead } = body;
    this.reading = body;
    // The other vhosts go first now.
    for (const other of [...this.complete]) {
      if (other.holder.tenant === holder.tenant && this.complete.delete(other)) this.complete.add(other);
    }
    const work = file!.work.then(() => file!.read(bytes)).catch(errorText); // a fault of the disk
    file!.work = work;
    const whole = await work;
    this.reading = null;
    this.wake(0);
    if (body.file !== file) return;
    if (typeof whole === 'string') holder.refuse(`the temporary file of a large message cannot be read: ${whole}`);
    else onRead!(whole);
    body.release();
  }

  /** Blocked clients cannot finish their messages. So if only their files keep the disk alarm raised, some are refused. */
  private freeDisk(nowMs: number): void {
    const { clientMemory } = this.host.broker;
    const fittingBytes = clientMemory.file + (this.host.disk?.spareBytes ?? 0);
    if (nowMs < this.diskCheckMs || fittingBytes <= 0 || fittingBytes >= clientMemory.file) return;
    this.diskCheckMs = nowMs + DISK_CHECK_MS;
    clientMemory.refuseAbove('file', Math.floor(fittingBytes / 2), 'the disk alarm does not end: temporary files');
  }
}
