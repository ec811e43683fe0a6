/**
 * Explains the memory and disk alarms of nodes. Pure.
 */
import { capital } from '../../base/words.ts';
import type { RoomWait } from '../../broker/alarms/peer-alarms.ts';
import type { StateName } from '../states.ts';
import { type Finding, problem, warning } from './finding.ts';

export const DISK_REMEDY =
  'Unless consumers empty the largest queues, only an operator can end this wait: free disk space, or use purge_queue or set_disk_free_limit.';

export interface NodeAlarmState {
  readonly nodeName: string;
  readonly alarms: readonly string[];
}

export function explainRoomWait({ reason, bytes }: RoomWait, nodeName: string): Finding {
  const text = `Publishers on '${nodeName}' are blocked: a message or transaction of ${Math.ceil(bytes / 1e6)} MB does not fit on a disk of the queue.`;
  return problem('no-disk-room', text, [reason], DISK_REMEDY);
}

/** @param isFrozen true for a queue that can neither deliver nor purge */
export function explainAlarms(nodes: readonly NodeAlarmState[], isFrozen = false): Finding | null {
  const alarmed = nodes.filter(({ alarms }) => alarms.length > 0);
  if (alarmed.length === 0) return null;
  const isDisk = alarmed.some(({ alarms }) => alarms.includes('disk'));
  const isMemory = alarmed.some(({ alarms }) => alarms.includes('memory'));
  const advice = [
    isMemory ? 'Let consumers empty the queues, or raise vm_memory_high_watermark.' : '',
    isDisk ? (isFrozen ? 'Free disk space, or use set_disk_free_limit.' : DISK_REMEDY) : '',
  ];
  const state: StateName = isMemory ? 'memory alarm' : 'disk alarm';
  const finding = warning(
    'alarm',
    `Publishers on ${alarmed.map(({ nodeName }) => `'${nodeName}'`).join(', ')} are blocked by a resource alarm.`,
    alarmed.map(({ nodeName, alarms }) => `${nodeName}: ${alarms.join(', ')}`),
    advice.filter((text) => text !== '').join(' '),
  );
  return { ...finding, label: capital(state) };
}
