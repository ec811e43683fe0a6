/** The key of a task in the metadata table `tasks`. */
import { rowKey } from '../../cluster/metadata/definitions.ts';
import type { TaskName } from '../plugin-api/index.ts';

export function taskKey({ kind, vhost, name }: TaskName): string {
  return rowKey(vhost, name, kind);
}
