/**
 * The retained messages of all vhosts, as one node sees them (MQTT 5, section 3.3.1.3). Callers check permissions.
 *
 * A change is a record that is published to the internal queue of the vhost. A read asks the leader of that queue for
 * one page at a time. The leader keeps no state for a reader, so a read continues after a failover.
 */

import { setImmediate as nextTurn, setTimeout as pause } from 'node:timers/promises';
import type { Message } from '../../../../proto/entry/message.ts';
import { ANSWER_MS, RETRY_MS, unavailable } from '../../../admin/messages/waiting.ts';
import type { NodeParts } from '../../../admin/node-parts.ts';
import type { Report } from '../../../admin/peers/peer-questions.ts';
import { within } from '../../../base/within.ts';
import type { LocalQueue } from '../../../broker/queue/local-queue.ts';
import { RETAINED_QUEUE, type RetainedReader, type RetainSink } from '../interfaces/retained.ts';
import { publicationOf } from '../mapping/from-message.ts';
import { TopicMapping } from '../mapping/topic-mapping.ts';
import { mqttSettings } from '../settings.ts';
import { LeaderTable, type Page, type TableOwner } from './leader-table.ts';
import type { RetainedTotals } from './operations.ts';
import { PublishFlush } from './publish-flush.ts';
import type { RetainedLimits } from './quota.ts';
import { encodeDeletion, encodeRecord, messageOfRecord, type RecordSummary, summaryOf } from './record.ts';
import { RecordWriter } from './record-writer.ts';
import { RemotePages } from './remote-pages.ts';

/** The warning about refused messages ends this long after the last refusal. */
const WARNING_MS = 60_000;

type RetainedParts = Pick<NodeParts, 'config' | 'broker' | 'metadata' | 'time' | 'warnings' | 'questions' | 'nodeId'>;

export class RetainedStore implements TableOwner {
  readonly flush: PublishFlush;
  private readonly mapping: TopicMapping;
  private readonly parts: RetainedParts;
  private readonly isEnabled: boolean;
  private readonly limits: RetainedLimits;
  private readonly remote: RemotePages;
  /** By vhost. */
  private readonly writers = new Map<string, RecordWriter>();
  private readonly warningTimers = new Map<string, NodeJS.Timeout>();
  /** By queue id. */
  private readonly tables = new Map<number, LeaderTable>();
  private refusedCount = 0;
  private isStopped = false;

  constructor(parts: RetainedParts) {
    const values = parts.config.read(mqttSettings);
    this.parts = parts;
    this.isEnabled = values.isRetainedStored;
    this.limits = { countMax: values.retainedCountMax, bytesMax: values.retainedBytesMax };
    this.mapping = new TopicMapping(values.isSparkplug);
    this.remote = new RemotePages(parts.questions, (queueId, filter, from) => this.ledPage(queueId, filter, from));
    this.flush = new PublishFlush(parts, () =>
      Promise.all([...this.writers.values()].map((each) => each.whenAnswered())),
    );
    parts.metadata.subscribe({
      onChanges: (changes) => {
        for (const { table, key, after } of changes) if (table === 'vhosts' && after === null) this.writers.delete(key);
      },
    });
  }

  stop(): void {
    this.isStopped = true;
    for (const table of this.tables.values()) table.stop();
    for (const timer of this.warningTimers.values()) clearTimeout(timer);
  }

  hasVhost(vhost: string): boolean {
    return this.parts.broker.topology.vhosts.has(vhost);
  }

  // Writing

  /**
   * Replaces the retained message of `message.address.routingKey`. An empty body deletes it. Calls take effect in
   * their order, and before a later `read`. The sink gets one answer, possibly before this call returns.
   */
  store(vhost: string, message: Message, sink: RetainSink, token: number): void {
    if (!this.isEnabled || !this.hasVhost(vhost)) {
      sink.onRetained(token, !this.isEnabled);
      return;
    }
    const { mapping } = this;
    const nowMs = this.parts.time.nowMs();
    const topic = publicationOf(message, mapping).exactTopic ?? mapping.topicOf(message.address.routingKey);
    this.writerOf(vhost).write(encodeRecord(topic, message, nowMs), sink, token);
  }

  /** Resolves with true when the deletion is stored. */
  delete(vhost: string, topic: string): Promise<boolean> {
    return new Promise((resolve) => {
      this.writerOf(vhost).write(encodeDeletion(topic), { onRetained: (_token, isStored) => resolve(isStored) }, 0);
    });
  }

  private writerOf(vhost: string): RecordWriter {
    let writer = this.writers.get(vhost);
    if (writer === undefined) {
      writer = new RecordWriter(this.parts.broker.internalQueues, vhost, (reason) => this.warn(vhost, reason));
      this.writers.set(vhost, writer);
    }
    return writer;
  }

  private warn(vhost: string, reason: string): void {
    this.refusedCount++;
    if (this.warningTimers.get(vhost)?.refresh() !== undefined) return;
    const name = `mqtt-retained ${vhost}`;
    this.parts.warnings.raise(name, `Retained MQTT messages in vhost '${vhost}' were refused: ${reason}.`);
    const end = (): void => {
      this.warningTimers.delete(vhost);
      this.parts.warnings.clear(name);
    };
    this.warningTimers.set(vhost, setTimeout(end, WARNING_MS).unref());
  }

  // Reading

  /** @param filter a valid MQTT topic filter */
  read(vhost: string, filter: string): RetainedReader {
    if (!this.isEnabled) return { next: async () => null };
    const pages = this.pages(vhost, filter);
    return {
      next: async () => {
        const { done, value: page } = await pages.next();
        if (done === true) return null;
        const nowMs = this.parts.time.nowMs();
        const messages = page.records.map((record) => messageOfRecord(record, nowMs));
        return { messages, changedAtMs: this.parts.broker.clock.monotonicMs() - page.ageMs };
      },
    };
  }

  /** Returns the summary of a record for operators, who expect its expiry in Unix time. */
  describe(record: Buffer): RecordSummary {
    const summary = summaryOf(record);
    if (summary.expiresAtMs === null) return summary;
    const leftMs = summary.expiresAtMs - this.parts.time.nowMs();
    return { ...summary, expiresAtMs: this.parts.broker.clock.wallMs() + leftMs };
  }

  /** Yields the matching records, at most one page per turn. @throws Refusal unavailable */
  async *pages(vhost: string, filter: string | null): AsyncGenerator<Page, void> {
    // A client that publishes with QoS 0 and then subscribes expects its own message.
    const written = this.writers.get(vhost)?.whenAnswered() ?? null;
    if (written !== null) await within(ANSWER_MS, written);
    // Another node may just have created the queue.
    await this.parts.metadata.catchUp();
    for (let from: string | null = ''; from !== null;) {
      if (from !== '') await nextTurn();
      const page: Page = await this.page(vhost, filter, from);
      if (page.records.length > 0 || page.next !== null) yield page;
      from = page.next;
    }
  }

  private async page(vhost: string, filter: string | null, from: string): Promise<Page> {
    const { clock, internalQueues } = this.parts.broker;
    const untilMs = clock.monotonicMs() + ANSWER_MS;
    for (;;) {
      const queue = internalQueues.find(vhost, RETAINED_QUEUE);
      if (queue === null) return { records: [], next: null, ageMs: 0 };
      const page = await (queue.isLed ? this.ledPage(queue.id, filter, from) : this.remote.page(queue, filter, from));
      if (page !== null) return page;
      if (this.isStopped || queue.status().state === 'down' || clock.monotonicMs() > untilMs) {
        throw unavailable(`the node with the retained messages of vhost '${vhost}' is down or does not answer`);
      }
      await pause(RETRY_MS);
    }
  }

  // Leading

  lead(queue: LocalQueue): void {
    if (this.isStopped || queue.isDeleted) return;
    const { broker } = this.parts;
    this.tables.set(queue.id, new LeaderTable(this.parts, this.limits, queue, broker.nextHolderId(), this));
  }

  /** Answers the question of another node with JSON. */
  answer(question: Report): Promise<string | null> {
    return this.remote.answer(question);
  }

  async answerFlush({ queueIds }: Report): Promise<null> {
    await this.flush.ofThisNode(Array.isArray(queueIds) ? queueIds.map(Number) : []);
    return null;
  }

  totals(): RetainedTotals {
    const totals = { count: 0, bytes: 0, refusedCount: this.refusedCount };
    for (const { queue, quota } of this.tables.values()) {
      if (queue.isDeleted) continue;
      totals.count += quota.count;
      totals.bytes += quota.bytes;
    }
    return totals;
  }

  onRefused({ queue }: LeaderTable): void {
    const { countMax, bytesMax } = this.limits;
    const limits = `mqtt.max_retained_messages (${countMax}) or mqtt.max_retained_bytes (${bytesMax})`;
    this.warn(queue.definition.vhost, `${limits} is reached. Raise it, or run warrenctl clear_retained_messages`);
  }

  onStopped(table: LeaderTable): void {
    if (this.tables.get(table.queue.id) === table) this.tables.delete(table.queue.id);
  }

  private async ledPage(queueId: number, filter: string | null, from: string): Promise<Page | null> {
    return this.tables.get(queueId)?.page(filter, from) ?? null;
  }
}
