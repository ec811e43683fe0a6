/** Tells whether an import gives the cluster another name. That is easy to miss, because every export has the name. */
import { CLUSTER_KEY } from '../../../cluster/metadata/keys.ts';
import type { MetadataView } from '../../../cluster/metadata-client.ts';
import type { DefinitionItem } from './reader.ts';

export function renamingOf(view: MetadataView, items: readonly DefinitionItem[]) {
  const command = items.findLast((item) => item.command.type === 'set-cluster-name')?.command;
  const present = view.get('cluster', CLUSTER_KEY)?.name;
  if (command?.type !== 'set-cluster-name' || command.name === present) return null;
  const { name } = command;
  return { name, sentence: `the import renames the cluster from '${present}' to '${name}'` };
}
