/**
 * Publishes the wills of disconnected clients and ends their sessions when they expire.
 *
 * Only the node that owns a record does this. If the owner is dead or has restarted, every node tries to become the
 * owner, and a check of the record's version lets only one succeed. A will is published before it is removed from the
 * record, so a crash in between publishes it twice.
 */
import { type MqttSessionRecord, rowKey } from '../../../../cluster/metadata/definitions.ts';
import { DeadlineHeap } from '../../../broker/deadlines.ts';
import type { DeadlineItem } from '../../../broker/queue/context.ts';
import { Refusal } from '../../../broker/refusal.ts';
import { BrokerClock } from '../../../broker-clock.ts';
import type { SessionsContext } from './context.ts';
import type { Locks } from './locks.ts';
import { dueAtMs, endRecord, endsAtMs, putRecord } from './records.ts';
import { publishWill } from './will.ts';

const RETRY_MS = 1000;
/** Maximum number of sessions that are updated at the same time, for example after the death of a node. */
const UPDATES_MAX = 128;
const RECORDS_PER_TURN = 1000;

export class OfflineSessions {
  private readonly context: SessionsContext;
  private readonly locks: Locks;
  private readonly timer: BrokerClock;
  private readonly heap: DeadlineHeap;
  private readonly deadlines = new Map<string, DeadlineItem>();
  private readonly due = new Set<string>();
  /** Changed records that the metadata has not accepted yet. */
  private readonly unsaved = new Map<string, MqttSessionRecord>();
  private updates = 0;

  constructor(context: SessionsContext, locks: Locks) {
    this.context = context;
    this.locks = locks;
    this.timer = new BrokerClock(context.broker.clock);
    this.heap = new DeadlineHeap(this.timer.wake);
  }

  start(): void {
    this.timer.start(this.heap);
    void this.scheduleAll();
  }

  stop(): void {
    this.timer.stop();
    this.due.clear();
  }

  /** Returns the record in its disconnected state. The time of the disconnect defaults to the current time. */
  read(key: string): MqttSessionRecord | null {
    const stored = this.context.metadata.view.get('mqttSessions', key);
    if (stored === null) return null;
    const unsaved = this.unsaved.get(key);
    const record = unsaved?.version === stored.version ? unsaved : stored;
    const { nodeId, incarnation, time } = this.context;
    const owner = { nodeId, incarnation, connectionId: null };
    return { ...record, owner, disconnectedAtMs: record.disconnectedAtMs ?? time.nowMs() };
  }

  /** Publishes the will. It is not published again if the record cannot be saved. The caller holds the lock. */
  async publishWill(key: string, record: MqttSessionRecord): Promise<void> {
    this.unsaved.set(key, { ...record, will: null });
    await publishWill(this.context, record);
  }

  /**
   * Saves a record of this node, after publishing its will or ending its session if that is due. The caller holds the
   * lock, and calls `schedule` after releasing it.
   * @throws Refusal
   */
  async save(key: string, record: MqttSessionRecord): Promise<void> {
    const nowMs = this.context.time.nowMs();
    const isDue = dueAtMs(record) <= nowMs;
    this.unsaved.set(key, record);
    if (isDue) await this.publishWill(key, record);
    if (endsAtMs(record) <= nowMs) await endRecord(this.context, record);
    else await putRecord(this.context, isDue ? { ...record, will: null } : record);
  }

  /** Sets the time of the next update. Call it when the record has changed, and after releasing its lock. */
  schedule(key: string, delayMinMs = 0): void {
    const stored = this.context.metadata.view.get('mqttSessions', key);
    if (this.unsaved.get(key)?.version !== stored?.version) this.unsaved.delete(key);
    const delayMs = Math.max(delayMinMs, this.locks.isHeld(key) ? Infinity : this.delayMsOf(stored));
    const item = this.deadlines.get(key) ?? { deadlineIndex: -1, deadlineAtMs: 0, advance: () => this.onDue(key) };
    if (delayMs === Infinity) this.deadlines.delete(key);
    else this.deadlines.set(key, item);
    this.heap.set(item, this.context.broker.clock.monotonicMs() + delayMs);
  }

  async scheduleAll(): Promise<void> {
    let count = 0;
    for (const { vhost, clientId } of [...this.context.metadata.view.rows('mqttSessions')]) {
      this.schedule(rowKey(vhost, clientId));
      if (++count % RECORDS_PER_TURN === 0) await new Promise((resolve) => setImmediate(resolve));
    }
  }

  /** Returns the time until this node must update a record that none of its connections uses. */
  private delayMsOf(stored: MqttSessionRecord | null): number {
    if (stored === null) return Infinity;
    const { metadata, nodeId, time } = this.context;
    if (metadata.view.get('nodes', nodeId)?.isUp === false) return Infinity;
    const node = metadata.view.get('nodes', stored.owner.nodeId);
    const isOwnerAlive = node?.incarnation === stored.owner.incarnation && node.isUp !== false;
    if (isOwnerAlive && node.nodeId !== nodeId) return Infinity;
    return stored.disconnectedAtMs === null ? 0 : dueAtMs(stored) - time.nowMs();
  }

  private onDue(key: string): void {
    this.due.add(key);
    this.startUpdates();
  }

  private startUpdates(): void {
    for (const key of this.due) {
      if (this.updates === UPDATES_MAX) return;
      this.due.delete(key);
      if (!this.locks.isHeld(key)) void this.updateLocked(key);
    }
  }

  private async updateLocked(key: string): Promise<void> {
    this.updates++;
    const unlock = await this.locks.acquire(key);
    let delayMinMs = 0;
    try {
      await this.update(key);
    } catch (error) {
      if (!(error instanceof Refusal)) throw error;
      delayMinMs = RETRY_MS;
    }
    unlock();
    this.updates--;
    this.schedule(key, delayMinMs);
    this.startUpdates();
  }

  private async update(key: string): Promise<void> {
    const { metadata, nodeId, incarnation } = this.context;
    await metadata.catchUp();
    const stored = metadata.view.get('mqttSessions', key);
    const record = this.read(key);
    if (stored === null || record === null || this.delayMsOf(stored) > 0) return;
    if (stored.owner.nodeId === nodeId && stored.owner.incarnation === incarnation) await this.save(key, record);
    else await putRecord(this.context, record);
  }
}
