/**
 * Creates the exchanges for the broker's own messages, each as soon as its vhost exists. Clients cannot declare these
 * exchanges or publish to them.
 */
import { rowKey } from '../../../cluster/metadata/definitions.ts';
import type { NodeParts } from '../../admin/node-parts.ts';

const SYSTEM_USER = 'rmq-internal';

/** Keeps a topic exchange in existence while `isWanted`. Returns a function to call when that may have changed. */
export function keepExchange(
  { metadata, log }: Pick<NodeParts, 'metadata' | 'log'>,
  vhost: string,
  name: string,
  isWanted: () => boolean,
): () => Promise<void> {
  const flags = { isDurable: true, isAutoDelete: false, isInternal: true };
  const exchange = { vhost, name, type: 'topic', ...flags, arguments: [], user: SYSTEM_USER };
  // It never rejects, because the node also works without the exchange.
  const create = async (): Promise<void> => {
    if (!isWanted() || metadata.view.get('exchanges', rowKey(vhost, name)) !== null) return;
    if (metadata.view.get('vhosts', vhost) === null) {
      return log.warn(`exchange '${name}' is not available until vhost '${vhost}' is created`);
    }
    await metadata.propose({ type: 'declare-exchange', exchange }).catch((error: unknown) => {
      log.warn(`exchange '${name}' could not be created`, { error }); // no majority, or a full disk
    });
  };
  metadata.subscribe({
    onChanges: (changes) => {
      if (!changes.some(({ table, key, before }) => table === 'vhosts' && before === null && key === vhost)) return;
      // Defer the call, so that nothing is proposed while the metadata applies a command.
      queueMicrotask(() => void create());
    },
  });
  return create;
}
