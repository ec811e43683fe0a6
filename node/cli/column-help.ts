/** The part of `help list_queues` and similar that names the columns. It is loaded on demand. */
import * as sets from '../admin/tables/columns.ts';

const setByCommand: Readonly<Record<string, sets.ColumnSet<never>>> = {
  list_queues: sets.queueColumns,
  list_exchanges: sets.exchangeColumns,
  list_bindings: sets.bindingColumns,
  list_connections: sets.connectionColumns,
  list_channels: sets.channelColumns,
  list_consumers: sets.consumerColumns,
  list_vhosts: sets.vhostColumns,
  list_feature_flags: sets.featureFlagColumns,
};

/** Returns '' for a command without selectable columns. */
export function columnHelp(commandName: string): string {
  const set = setByCommand[commandName];
  if (set === undefined) return '';
  const names = Object.keys(set.columns).sort().join(', ');
  return `\n<column>\n\tmust be one of ${names}\n\tdefault: ${set.usual.join(', ')}\n`;
}
