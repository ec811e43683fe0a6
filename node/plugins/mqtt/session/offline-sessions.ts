/**
 * Publishes the wills of disconnected clients and ends their sessions when they expire.
 *
 * Only the node that owns a record does this. If the owner is dead or has restarted, every node tries to become the
 * owner, and a check of the record's version lets only one succeed.
 *
 * A will takes three steps: mark it in the record as `isSent`, publish it, and remove it from the record. The first
 * write fails on a node that has missed a change of the record.
 *
 * The rule of wills: a marked will belongs to the node that has marked it, until that node removes it or has ended. No
 * other node publishes it, and no connection with its client id begins. So a will is published once, and before the
 * messages of the next connection. A crash before the last step publishes it twice.
 *
 * While a will waits for a queue, it stays in its record, so it also outlasts this node. It is withdrawn when the client
 * returns.
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import {
  type MqttSessionRecord,
  type NodeDefinition,
  rowKey,
  type StoredWill,
} from '../../../../cluster/metadata/definitions.ts';
import { hasFeature } from '../../../../cluster/metadata/features.ts';
import { nodeNameOf } from '../../../../cluster/metadata/node-names.ts';
import { isOnlySilent } from '../../../../cluster/metadata/state.ts';
import { pausedMs } from '../../../../proto/base/time/clock.ts';
import { BrokerClock } from '../../../base/broker-clock.ts';
import { duration } from '../../../base/words.ts';
import { DeadlineHeap, type DeadlineItem } from '../../../broker/base/deadlines.ts';
import { Refusal } from '../../../broker/base/refusal.ts';
import { type SessionsContext, waitAtMost } from './context.ts';
import type { Locks } from './locks.ts';
import { dueAtMs, endRecord, endsAtMs, isAlone, lifetimeMs, putRecord } from './records.ts';
import { publishWill, type WaitingWill } from './will.ts';

export const RETRY_MS = 1000;
/** Maximum number of sessions that are updated at the same time, for example after the death of a node. */
const UPDATES_MAX = 128;
const RECORDS_PER_TURN = 1000;
/** A node of an earlier release keeps its mark for as long as a queue is down, so no connection waits for it. */
const WITHDRAWING_RELEASE = '0.18';

/** A published will that is still in its record. */
interface SentWill extends WaitingWill {
  /** Identifies the connection that has left it. */
  readonly disconnectedAtMs: number | null;
  /** `outliving`: it still waits, but its session has ended. */
  state: 'waiting' | 'outliving' | 'ended';
}

export class OfflineSessions {
  private readonly context: SessionsContext;
  private readonly locks: Locks;
  private readonly timer: BrokerClock;
  private readonly heap: DeadlineHeap;
  private readonly deadlines = new Map<string, DeadlineItem>();
  private readonly due = new Set<string>();
  /** Changed records that the metadata has not accepted yet. */
  private readonly unsaved = new Map<string, MqttSessionRecord>();
  private readonly sentWills = new Map<string, SentWill>();
  /** The connections that wait in `awaitChange`. */
  private readonly watchers = new Map<string, () => void>();
  private readonly startedAtMs: number;
  private isLeaving = false;
  private updates = 0;

  constructor(context: SessionsContext, locks: Locks) {
    this.context = context;
    this.locks = locks;
    this.startedAtMs = context.time.nowMs();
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
    const record = this.unsavedOf(key, stored) ?? stored;
    const { nodeId, incarnation, time } = this.context;
    const owner = { nodeId, incarnation, connectionId: null };
    return { ...record, version: stored.version, owner, disconnectedAtMs: record.disconnectedAtMs ?? time.nowMs() };
  }

  /**
   * Returns the time with which to compare the deadlines of a record. It advances only while the client can connect: not
   * during a pause of this process. The earlier runs of this node are unknown, so a start begins the intervals again.
   */
  timeOf({ disconnectedAtMs }: MqttSessionRecord): number {
    const { time, broker } = this.context;
    const nowMs = time.nowMs();
    const sinceMs = disconnectedAtMs ?? nowMs;
    // The time of the node that wrote the record may be slightly ahead.
    const passedMs = Math.max(0, nowMs - Math.max(sinceMs, this.startedAtMs));
    return sinceMs + passedMs - Math.floor(pausedMs(broker.clock, broker.clock.monotonicMs() - passedMs));
  }

  /** Makes `read` return a record that the metadata has not accepted, until `put` succeeds. */
  keep(key: string, record: MqttSessionRecord): void {
    this.unsaved.set(key, record);
  }

  /** Like `putRecord`. The caller holds the lock. */
  async put(key: string, record: MqttSessionRecord): Promise<boolean> {
    const isStored = await putRecord(this.context, record);
    if (isStored) this.unsaved.delete(key);
    return isStored;
  }

  /**
   * Publishes the will of a record from `read`, if it has one. The caller holds the lock, and then stores or ends the
   * returned record. The will is not published again if that fails.
   * @returns null if another node has changed the record. The will is then not published
   * @throws Refusal
   */
  async publishWill(key: string, record: MqttSessionRecord): Promise<MqttSessionRecord | null> {
    const { will } = record;
    if (will === null || this.sentWillOf(key, record) !== null || this.senderOf(key) !== null)
      return { ...record, will: null };
    const owned = isAlone(this.context) ? record : await this.confirmOwnership(key, this.marked(record, will));
    if (owned === null) return null;
    if (this.isLeaving) throw new Refusal('unavailable', 'the node is stopping');
    const published = { ...owned, will: null };
    this.keep(key, published);
    this.context.history.willCount++;
    const waiting = await publishWill(this.context, owned, will);
    if (waiting === null) return published;
    const sent: SentWill = { ...waiting, disconnectedAtMs: owned.disconnectedAtMs, state: 'waiting' };
    this.sentWills.set(key, sent);
    void waiting.ended.then(() => {
      sent.state = 'ended';
      this.schedule(key);
    });
    return published;
  }

  /** Withdraws a will that this node has published, and that waits for a queue. Resolves when it can no longer arrive. */
  async withdrawWill(key: string): Promise<void> {
    const sent = this.sentWills.get(key);
    sent?.withdraw();
    await sent?.ended;
  }

  /** Returns whether a connection must wait for another node to finish the will of the previous one. */
  isWillElsewhere(key: string): boolean {
    const sender = this.senderOf(key);
    return sender !== null && sender.version.localeCompare(WITHDRAWING_RELEASE, 'en', { numeric: true }) >= 0;
  }

  /** Waits for a change of the record or of the nodes, but at most `RETRY_MS`. The caller holds the lock. */
  async awaitChange(key: string): Promise<void> {
    await waitAtMost(RETRY_MS, new Promise<void>((resolve) => this.watchers.set(key, resolve)));
    this.watchers.delete(key);
  }

  /** Publishes no further wills. Resolves when the published ones have left their records, so that no node repeats them. */
  async finishWills(): Promise<void> {
    this.isLeaving = true;
    const { view } = this.context.metadata;
    const keys = this.unsaved.keys().filter((key) => view.get('mqttSessions', key)?.will?.isSent === true);
    await Promise.all(keys.map((key) => this.locks.released(key)));
  }

  /** Returns the other node that has marked the will of a record, unless that node has ended. */
  private senderOf(key: string): NodeDefinition | null {
    const { metadata, nodeId } = this.context;
    const stored = metadata.view.get('mqttSessions', key);
    return stored?.will?.isSent === true && stored.owner.nodeId !== nodeId ? this.livingOwnerOf(stored) : null;
  }

  /** Returns null if other nodes may take over the record. A silent node may still have the client, or send its will. */
  private livingOwnerOf({ owner, disconnectedAtMs, will }: MqttSessionRecord): NodeDefinition | null {
    const { view } = this.context.metadata;
    const node = view.get('nodes', owner.nodeId);
    if (node?.incarnation !== owner.incarnation) return null;
    const isBusy = disconnectedAtMs === null || will?.isSent === true;
    return node.isUp !== false || (isBusy && isOnlySilent(view, node.nodeId)) ? node : null;
  }

  private marked(record: MqttSessionRecord, will: StoredWill): MqttSessionRecord {
    return { ...record, will: hasFeature(this.context.metadata.view, 'sent_wills') ? { ...will, isSent: true } : will };
  }

  private sentWillOf(key: string, record: MqttSessionRecord | null): SentWill | null {
    const sent = this.sentWills.get(key);
    return record?.will && sent?.disconnectedAtMs === record.disconnectedAtMs ? sent : null;
  }

  /**
   * Saves a record of this node, after publishing its will or ending its session if that is due. The caller holds the
   * lock, and calls `schedule` after releasing it.
   * @throws Refusal
   */
  async save(key: string, record: MqttSessionRecord): Promise<void> {
    const nowMs = this.timeOf(record);
    this.keep(key, record);
    const rest = dueAtMs(this.context, record) <= nowMs ? await this.publishWill(key, record) : record;
    if (rest === null) return;
    const sent = this.sentWillOf(key, record);
    const isWaiting = sent !== null && sent.state !== 'ended';
    const next = isWaiting ? this.marked(rest, record.will!) : rest;
    if (endsAtMs(this.context, rest) > nowMs) await this.put(key, next);
    else if (await endRecord(this.context, rest, isWaiting ? next.will : null)) {
      if (sent?.state === 'waiting') sent.state = 'outliving';
      const keptMs = lifetimeMs(this.context, rest);
      const reason = `it expired after ${duration(keptMs)} without a connection`;
      if (keptMs > 0) this.context.history.add(rest.vhost, rest.clientId, 'session-ended', reason);
    }
  }

  /** Sets the time of the next update. Call it when the record has changed, and after releasing its lock. */
  schedule(key: string, delayMinMs = 0): void {
    const stored = this.context.metadata.view.get('mqttSessions', key);
    if (this.unsavedOf(key, stored) === null) this.unsaved.delete(key);
    if (!this.locks.isHeld(key) && this.sentWillOf(key, stored) === null) {
      this.sentWills.get(key)?.withdraw();
      this.sentWills.delete(key);
    }
    this.watchers.get(key)?.();
    const delayMs = Math.max(delayMinMs, this.locks.isHeld(key) ? Infinity : this.delayMsOf(key));
    const item = this.deadlines.get(key) ?? { deadlineIndex: -1, deadlineAtMs: 0, advance: () => this.onDue(key) };
    if (delayMs === Infinity) this.deadlines.delete(key);
    else this.deadlines.set(key, item);
    this.heap.set(item, this.context.broker.clock.monotonicMs() + delayMs);
  }

  async scheduleAll(): Promise<void> {
    let count = 0;
    for (const { vhost, clientId } of [...this.context.metadata.view.rows('mqttSessions')]) {
      this.schedule(rowKey(vhost, clientId));
      if (++count % RECORDS_PER_TURN === 0) await nextTurn();
    }
  }

  /** On a single node, a new version can only come from an earlier write of this node that was delayed. */
  private unsavedOf(key: string, stored: MqttSessionRecord | null): MqttSessionRecord | null {
    const unsaved = this.unsaved.get(key);
    if (unsaved === undefined || stored === null) return null;
    return unsaved.version === stored.version || isAlone(this.context) ? unsaved : null;
  }

  /** Writes the record, and returns it with its new version. Returns null if another node has changed it. */
  private async confirmOwnership(key: string, record: MqttSessionRecord): Promise<MqttSessionRecord | null> {
    const { metadata, nodeId } = this.context;
    if (!(await this.put(key, record))) return null;
    await metadata.catchUp(); // this node may have been paused since the write
    const stored = metadata.view.get('mqttSessions', key);
    return stored?.owner.nodeId === nodeId ? stored : null;
  }

  /** Returns the time until this node must update a record that none of its connections uses. */
  private delayMsOf(key: string): number {
    const { metadata, nodeId } = this.context;
    const stored = metadata.view.get('mqttSessions', key);
    if (stored === null) return Infinity;
    if (metadata.view.get('nodes', nodeId)?.isUp === false) return Infinity;
    if (stored.owner.nodeId !== nodeId && this.livingOwnerOf(stored) !== null) return Infinity;
    if (stored.disconnectedAtMs === null || this.unsaved.has(key)) return 0;
    const state = this.sentWillOf(key, stored)?.state;
    if (state === 'outliving') return Infinity;
    return (state === 'waiting' ? endsAtMs : dueAtMs)(this.context, stored) - this.timeOf(stored);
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
    await this.context.metadata.catchUp();
    const record = this.read(key);
    if (record === null || this.delayMsOf(key) > 0) return;
    const { metadata, history } = this.context;
    const stored = metadata.view.get('mqttSessions', key)!;
    if (stored.disconnectedAtMs === null && this.livingOwnerOf(stored) === null) {
      const name = nodeNameOf(metadata.view, stored.owner.nodeId);
      history.add(record.vhost, record.clientId, 'left', `its node '${name}' failed or stopped`);
    }
    await this.save(key, record);
  }
}
