/**
 * Repeats the permission checks of running consumers and subscriptions, and ends those that are refused. Access control
 * decides when (`access/withdrawn-rights.ts` and `access/read-guards.ts`).
 */
import type { ReadCheck } from '../../access/read-guards.ts';
import type { Identity, Reader } from '../front-end/session.ts';
import { vhostRefusal } from '../publishing/permissions.ts';
import {
  bindingRefusal,
  joined,
  ownBindingQuestions,
  type Question,
  queueRefusal,
  type RightsContext,
} from './queue-rights.ts';
import type { SessionContext } from './session-context.ts';
import type { WatchedClient } from './unserved.ts';

type Context = RightsContext & Pick<SessionContext, 'clock'>;

/** Returns the checks of the selected connections. */
export function* readChecks(
  context: Context,
  clients: Iterable<WatchedClient>,
  isDue: (identity: Identity) => boolean,
): Generator<ReadCheck> {
  for (const client of clients) {
    if (client.connection === null || client.readers.size === 0 || !isDue(client.connection.identity)) continue;
    for (const reader of [...client.readers.values()]) yield* checksOf(context, client, reader);
  }
}

/** Returns one check for each permission, because each may have to wait for a server. */
export function* checksOf(context: Context, client: WatchedClient, reader: Reader): Generator<ReadCheck> {
  const identity = client.connection?.identity;
  if (identity === undefined) return;
  // An expired login is closed with a text of its own.
  const isRunning = (): boolean =>
    client.connection !== null && client.readers.has(reader) && identity.rights.expiresAtMs > context.clock.wallMs();
  for (const refusalOf of questionsOf(context, identity, reader)) {
    yield () => {
      const refusal = isRunning() ? refusalOf() : null;
      // The other kind is `unavailable`, from a server that does not answer.
      if (refusal?.kind === 'access-refused') client.withdraw(reader, refusal);
    };
  }
}

/**
 * Yields for each reader of an internal user whether `readChecks` would end it under these rights. It ends none.
 * `isRefused` can throw Undecided.
 */
export function* judgeReaders(
  context: RightsContext,
  clients: Iterable<WatchedClient>,
  login: Pick<Identity, 'user' | 'vhost' | 'rights'>,
): Generator<{ readonly identity: Identity; readonly reader: Reader; isRefused(): boolean }> {
  for (const { connection, readers } of [...clients]) {
    const identity = connection?.identity;
    if (identity?.user !== login.user || identity.vhost !== login.vhost || identity.rights.isExternal === true)
      continue;
    for (const reader of [...readers.values()]) {
      const ask = joined(questionsOf(context, { ...identity, ...login }, reader));
      yield { identity, reader, isRefused: () => ask() !== null };
    }
  }
}

function* questionsOf(context: RightsContext, identity: Identity, reader: Reader): Generator<Question> {
  const reads = [...reader.reads()];
  for (const read of reads) {
    if ('source' in read) yield () => bindingRefusal(context, identity, read);
    else {
      yield () => queueRefusal(context, identity, 'read', read.name);
      yield* ownBindingQuestions(context, identity, read);
    }
  }
  if (reads.length > 0) yield () => vhostRefusal(identity);
}
