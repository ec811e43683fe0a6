/**
 * Converts the rows of a connection and its channels into the state that `explain connection` needs.
 */
import type { Cell } from '../../table.ts';
import { sessionsOf } from '../../tables/listed-sessions.ts';
import type { ConnectionState } from './explain-connection.ts';

export const connectionStateColumns = [
  'name',
  'user',
  'vhost',
  'state',
  'held_by',
  'held_since',
  'timeout',
  'send_pend',
  'sessions',
] as const;

export const channelStateColumns = [
  'number',
  'consumer_count',
  'messages_unacknowledged',
  'messages_unconfirmed',
  'messages_uncommitted',
  'global_prefetch_count',
] as const;

/**
 * @param cells in the order of `connectionStateColumns`
 * @param channels cells in the order of `channelStateColumns`
 */
export function connectionStateOf(
  nodeName: string,
  cells: readonly Cell[],
  channels: readonly (readonly Cell[])[],
  nowMs: number,
): Omit<ConnectionState, 'alarms'> {
  const [name, user, vhost, state, heldBy, heldSince, heartbeat, unread, sessions] = cells;
  return {
    name: String(name),
    nodeName,
    user: String(user ?? ''),
    vhost: String(vhost ?? ''),
    state: String(state),
    heldBy: typeof heldBy === 'string' ? heldBy : null,
    heldMs: typeof heldSince === 'number' ? Math.max(0, nowMs - heldSince) : null,
    heartbeatSeconds: Number(heartbeat),
    unreadBytes: Number(unread),
    sessions: sessionsOf(sessions),
    nowMs,
    channels: channels.map((channel) => {
      const [number, consumers, unsettled, unconfirmed, uncommitted, globalPrefetch] = channel.map(Number);
      return {
        number: number ?? 0,
        consumers: consumers ?? 0,
        unsettled: unsettled ?? 0,
        unconfirmed: unconfirmed ?? 0,
        uncommitted: uncommitted ?? 0,
        globalPrefetch: globalPrefetch ?? 0,
      };
    }),
  };
}
