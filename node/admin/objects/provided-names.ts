/** The names that applications give to their connections. Members of every release report the columns that hold them. */
import { isObject } from '../../../proto/base/json.ts';
import { Slices } from '../../base/slices.ts';
import type { ClusterSurvey } from './cluster-survey.ts';

/** The columns of a connection that `providedNameOf` reads. */
export const PROVIDED_NAME_COLUMNS = ['protocol', 'client_properties'] as const;

/** Returns the name that the client gave to its connection. For MQTT, this is the client id. */
export function providedNameOf({ protocol, client_properties: properties }: Record<string, unknown>): string | null {
  const key = String(protocol).includes('MQTT') ? 'client_id' : 'connection_name';
  const name = isObject(properties) ? properties[key] : null;
  return typeof name === 'string' ? name : null;
}

/** Returns the provided names by the names of their connections. @param connections null for all */
export async function providedNames(
  survey: ClusterSurvey,
  connections: readonly string[] | null,
): Promise<ReadonlyMap<string, string>> {
  const names = new Map<string, string>();
  const rows = await survey.clients('connections', ['name', ...PROVIDED_NAME_COLUMNS], connections);
  for await (const batch of new Slices().batches(rows)) {
    for (const row of batch) {
      const provided = providedNameOf(row);
      if (provided !== null) names.set(String(row['name']), provided);
    }
  }
  return names;
}
