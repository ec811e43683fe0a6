/** Creates the exchanges for the broker's own messages. Clients cannot declare these exchanges or publish to them. */

import { rowKey } from '../../../cluster/metadata/definitions.ts';
import type { MetadataClient } from '../../../cluster/metadata-client.ts';

const SYSTEM_USER = 'rmq-internal';

/** Creates the topic exchange unless it exists. Resolves with false if the vhost does not exist. */
export async function createBrokerExchange(metadata: MetadataClient, vhost: string, name: string): Promise<boolean> {
  if (metadata.view.get('vhosts', vhost) === null) return false;
  if (metadata.view.get('exchanges', rowKey(vhost, name)) !== null) return true;
  await metadata.propose({
    type: 'declare-exchange',
    exchange: {
      vhost,
      name,
      type: 'topic',
      isDurable: true,
      isAutoDelete: false,
      isInternal: true,
      arguments: [],
      user: SYSTEM_USER,
    },
  });
  return true;
}
