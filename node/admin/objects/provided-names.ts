/** The names that applications give to their connections. */
import { isObject } from '../../../proto/base/text/json.ts';
import { AdminRefusal } from '../../base/admin-refusal.ts';
import { Slices } from '../../base/slices.ts';
import { names } from '../../base/words.ts';
import { ADDRESS, PID } from '../connection-operations.ts';
import type { ClusterSurvey } from './cluster-survey.ts';

/** The columns of a connection that `providedNameOf` reads. */
export const PROVIDED_NAME_COLUMNS = ['protocol', 'client_properties', 'container_id'] as const;

/** Returns the name that the client gave to its connection, its MQTT client id, or its AMQP 1.0 container id. */
export function providedNameOf(row: Record<string, unknown>): string | null {
  const { protocol, client_properties: properties, container_id: containerId } = row;
  const key = String(protocol).includes('MQTT') ? 'client_id' : 'connection_name';
  const name = (isObject(properties) ? properties[key] : null) ?? containerId;
  return typeof name === 'string' ? name : null;
}

/** Returns the provided names by the names of their connections. @param connections null for all */
export async function providedNames(
  survey: ClusterSurvey,
  connections: readonly string[] | null,
): Promise<ReadonlyMap<string, string>> {
  const byConnection = new Map<string, string>();
  const rows = await survey.clients('connections', ['name', ...PROVIDED_NAME_COLUMNS], connections);
  for await (const batch of new Slices().batches(rows)) {
    for (const row of batch) {
      const provided = providedNameOf(row);
      if (provided !== null) byConnection.set(String(row['name']), provided);
    }
  }
  return byConnection;
}

/**
 * Returns the listed name of the connection with this pid or provided name, or null. Every command and route calls it for
 * a name that no connection is listed under.
 * @param isOfCaller limits the search to the connections of some users
 * @throws AdminRefusal invalid if several connections have the name
 */
export async function nameOfConnection(
  survey: ClusterSurvey,
  given: string,
  isOfCaller = (_user: string): boolean => true,
): Promise<string | null> {
  if (ADDRESS.test(given)) return null;
  const id = PID.exec(given)?.[1];
  const rows = await survey.clients('connections', ['name', 'user', ...PROVIDED_NAME_COLUMNS], id ? [id] : null);
  const found = rows
    .filter((row) => (id !== undefined || providedNameOf(row) === given) && isOfCaller(String(row['user'])))
    .map((row) => String(row['name']))
    .filter((name) => name !== given);
  if (found.length <= 1) return found[0] ?? null;
  throw new AdminRefusal(
    'invalid',
    `${found.length} connections are called '${given}': expected one of ${names(found)}`,
  );
}
