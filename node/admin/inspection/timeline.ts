/**
 * Remembers the events that explain a change in a chart: the alarms of this node, and the failures of nodes and the
 * changes of queue leaders in the whole cluster. The oldest events are dropped at the limits.
 */
import type { Change } from '../../../cluster/metadata/definitions.ts';
import type { MetadataListener, MetadataView } from '../../../cluster/metadata-client.ts';
import type { AlarmListener } from '../../broker/alarms/alarm-board.ts';

/** Maximum number of alarm events, and of other events. */
export const EVENTS_MAX = 500;
/** Maximum number of queue ids in all events except the latest. It is enough for several failovers of 10,000 queues. */
export const QUEUE_IDS_MAX = 50_000;
/** Leaderships that move to the same node within this time are merged into one event. */
const MERGE_MS = 5000;

/** `timestamp` is in Unix ms. */
export type TimelineEvent = { readonly timestamp: number; readonly node: string } & (
  | { readonly type: 'alarm_set' | 'alarm_cleared'; readonly resource: string }
  | { readonly type: 'node_down' | 'node_up' }
  /** `node` became the leader of `queues` queues. */
  | { readonly type: 'leader_changed'; readonly queues: number }
);

export interface TimelineReport {
  /** When the node began to record (Unix ms). */
  readonly startedAtMs: number;
  readonly alarms: readonly TimelineEvent[];
  readonly cluster: readonly TimelineEvent[];
}

export interface TimelineParts {
  readonly nodeName: string;
  readonly view: Pick<MetadataView, 'get'>;
  alarmNames(): readonly string[];
  nowMs(): number;
}

interface ClusterEvent {
  readonly timestamp: number;
  readonly node: string;
  readonly type: 'node_down' | 'node_up' | 'leader_changed';
  readonly queueIds: number[];
}

export class Timeline implements MetadataListener, AlarmListener {
  private readonly parts: TimelineParts;
  private readonly startedAtMs: number;
  private readonly alarms: TimelineEvent[] = [];
  private readonly cluster: ClusterEvent[] = [];
  private queueIdCount = 0;
  private raised: readonly string[] = [];

  constructor(parts: TimelineParts) {
    this.parts = parts;
    this.startedAtMs = parts.nowMs();
    this.onAlarm();
  }

  onAlarm(): void {
    const before = this.raised;
    this.raised = this.parts.alarmNames();
    for (const resource of before) if (!this.raised.includes(resource)) this.addAlarm('alarm_cleared', resource);
    for (const resource of this.raised) if (!before.includes(resource)) this.addAlarm('alarm_set', resource);
  }

  onChanges(changes: readonly Change[]): void {
    for (const { table, before, after } of changes) {
      if (before === null || after === null) continue;
      if (table === 'queues' && after.leader !== before.leader) this.addLeader(after.id, after.leader);
      if (table !== 'nodes') continue;
      if (after.isUp === false) {
        if (before.isUp !== false) this.add('node_down', after.name);
      } else if (before.isUp === false || after.incarnation !== before.incarnation) this.add('node_up', after.name);
    }
    while (this.cluster.length > EVENTS_MAX || (this.queueIdCount > QUEUE_IDS_MAX && this.cluster.length > 1)) {
      this.queueIdCount -= this.cluster.shift()!.queueIds.length;
    }
  }

  /** @param queueId only the leader changes of this queue; null for those of all queues */
  report(sinceMs: number, queueId: number | null): TimelineReport {
    const isRecent = ({ timestamp }: { readonly timestamp: number }): boolean => timestamp >= sinceMs;
    const cluster = this.cluster.filter(isRecent).flatMap(({ timestamp, node, type, queueIds }): TimelineEvent[] => {
      if (type !== 'leader_changed') return [{ timestamp, node, type }];
      if (queueId === null) return [{ timestamp, node, type, queues: queueIds.length }];
      return queueIds.includes(queueId) ? [{ timestamp, node, type, queues: 1 }] : [];
    });
    return { startedAtMs: this.startedAtMs, alarms: this.alarms.filter(isRecent), cluster };
  }

  private addAlarm(type: 'alarm_set' | 'alarm_cleared', resource: string): void {
    if (this.alarms.length === EVENTS_MAX) this.alarms.shift();
    this.alarms.push({ timestamp: this.parts.nowMs(), node: this.parts.nodeName, type, resource });
  }

  private addLeader(queueId: number, nodeId: string): void {
    const leader = this.parts.view.get('nodes', nodeId);
    if (leader === null) return; // the queue has no leader
    const last = this.cluster.findLast(({ node }) => node === leader.name);
    const isMerged = last?.type === 'leader_changed' && this.parts.nowMs() - last.timestamp < MERGE_MS;
    (isMerged ? last : this.add('leader_changed', leader.name)).queueIds.push(queueId);
    this.queueIdCount++;
  }

  private add(type: ClusterEvent['type'], node: string): ClusterEvent {
    const event = { timestamp: this.parts.nowMs(), node, type, queueIds: [] };
    this.cluster.push(event);
    return event;
  }
}
