/** The commands of warrenctl for tasks. `/api/tasks` has the rows of the list, for the virtual hosts of its user. */
import type { JsonObject } from '../../../proto/base/text/json.ts';
import { shownState, type TaskStatus } from '../task-operations.ts';
import { type CoreOperation, change, TEXT, VHOST } from './declaration.ts';

export const listTasks: CoreOperation = {
  name: 'list_tasks',
  group: 'Plugins',
  summary: 'Lists the tasks of plugins with their state, node, last error and counters',
  tag: 'administrator',
  isChange: false,
  fields: { vhost: VHOST, global: { type: 'boolean', summary: 'Lists the tasks of all virtual hosts' } },
  run: async ({ vhost, global }, { tasks }) => (await tasks.list(global ? {} : { vhost: String(vhost) })).map(taskJson),
};

export const startLinks = change({
  name: 'start_links',
  group: 'Plugins',
  summary: 'Starts the shovels and federation links that were restored from the backup of another cluster',
  fields: { only_vhost: { type: 'string', isAudited: true, summary: 'Starts only those of this virtual host' } },
  run: ({ only_vhost: vhost }, { parameters }) => parameters.startHeld(vhost),
});

export const forgetLinkQueue = change({
  name: 'forget_link_queue',
  group: 'Plugins',
  summary: 'Stops checking the queue that an ended shovel or federation link has left. The queue is not changed',
  fields: { id: { ...TEXT, summary: 'The id that explain cluster shows' } },
  run: ({ id }, { parameters }) => parameters.forgetLinkQueue(id),
});

export function taskJson(task: TaskStatus): JsonObject {
  const { vhost, name, kind, node, counters, gauges, lastError, lastErrorAtMs } = task;
  const time = lastErrorAtMs === null ? null : new Date(lastErrorAtMs).toISOString();
  return {
    vhost,
    name,
    kind,
    state: shownState(task),
    node,
    counters,
    gauges,
    last_error: lastError,
    last_error_at: time,
  };
}
