/**
 * Lets an import create more queues than `max-queues` allows. A vhost has that many if its limit was lowered later. The
 * limit is lifted and set again within one batch, so no client sees it change.
 */
import type { Command } from '../../../cluster/metadata/commands.ts';
import type { MetadataView } from '../../../cluster/metadata-client.ts';
import type { DefinitionItem } from './reader.ts';

/** Returns the values of `max-queues` that the items set, by vhost. -1 is no limit. */
export function queueLimitsIn(items: readonly DefinitionItem[]): ReadonlyMap<string, number> {
  const limits = new Map<string, number>();
  for (const { command } of items) {
    if (command.type === 'put-vhost') limits.set(command.vhost.name, command.vhost.maxQueues);
    else if (command.type === 'change-vhost') limits.set(command.name, command.changes.maxQueues ?? -1);
  }
  return limits;
}

/** @param items with the vhosts before the queues. @param mayExceed is asked for each vhost whose limit is too low */
export function withRoomForQueues(
  items: readonly DefinitionItem[],
  view: MetadataView,
  mayExceed: (vhost: string) => boolean,
): readonly DefinitionItem[] {
  const counts = new Map<string, number>();
  for (const { command } of items) {
    if (command.type !== 'declare-queue') continue;
    const { vhost } = command.queue;
    counts.set(vhost, (counts.get(vhost) ?? view.queueCount(vhost)) + 1);
  }
  const given = queueLimitsIn(items);
  const limitOf = (vhost: string): number => given.get(vhost) ?? view.get('vhosts', vhost)?.maxQueues ?? -1;
  const full = [...counts.keys()].filter((it) => limitOf(it) >= 0 && counts.get(it)! > limitOf(it) && mayExceed(it));
  if (full.length === 0) return items;
  const first = items.findIndex(({ command }) => command.type === 'declare-queue');
  const setting = (name: string, maxQueues: number): DefinitionItem => {
    const command: Command = { type: 'change-vhost', name, changes: { maxQueues } };
    return { ...items[first]!, command, isAuxiliary: true };
  };
  const [lifts, resets] = [full.map((it) => setting(it, -1)), full.map((it) => setting(it, limitOf(it)))];
  return [...items.slice(0, first), ...lifts, ...items.slice(first), ...resets];
}
