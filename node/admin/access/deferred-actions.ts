/** Withdraws what the metadata would still do in a user's name after the user's connections have ended. */
import { type ParameterDefinition, rowKey } from '../../../cluster/metadata/definitions.ts';
import type { MetadataClient } from '../../../cluster/metadata-client.ts';
import { normalisedName } from '../../access/user-names.ts';
import { propose } from '../metadata-proposer.ts';

/** Concurrent proposals. A fleet of devices often shares one user. */
const PROPOSALS_MAX = 256;
/** Attempts to change a session that its node changes at the same time. */
const ATTEMPTS_MAX = 10;

/** Removes the author of the user's parameters, which pauses them until they are set again. @returns their number */
export async function pauseParameters(metadata: MetadataClient, name: string): Promise<number> {
  const { view } = metadata;
  const isOwn = ({ user, backend }: ParameterDefinition): boolean =>
    !!user && isSameUser(metadata, name, user, backend === undefined || backend === 'internal');
  const own = [...view.rows('parameters')].filter(isOwn);
  await eachOf(own, async (row) => {
    const current = view.get('parameters', rowKey(row.component, row.vhost, row.name));
    if (current === null || !isOwn(current)) return;
    const { user: _user, backend: _backend, ...parameter } = current;
    await propose(metadata, { type: 'put-parameter', parameter });
  });
  return own.length;
}

/** Removes the user's MQTT wills, also those that wait for their delay. */
export function dropWills(metadata: MetadataClient, name: string): Promise<void> {
  const { view } = metadata;
  return eachOf([...view.rows('mqttSessions')], async ({ vhost, clientId }) => {
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const session = view.get('mqttSessions', rowKey(vhost, clientId));
      if (!session?.will || !isSameUser(metadata, name, session.will.user, true)) return;
      await propose(metadata, { type: 'put-mqtt-session', session: { ...session, will: null } });
    }
  });
}

/** Names of internal users are exact. Other backends accept several spellings. */
function isSameUser({ view }: MetadataClient, name: string, stored: string, mayBeInternal: boolean): boolean {
  const isExact = mayBeInternal && view.get('users', stored) !== null;
  return stored === name || (!isExact && normalisedName(stored) === normalisedName(name));
}

async function eachOf<T>(items: readonly T[], change: (item: T) => Promise<void>): Promise<void> {
  for (let at = 0; at < items.length; at += PROPOSALS_MAX) {
    await Promise.all(items.slice(at, at + PROPOSALS_MAX).map(change));
  }
}
