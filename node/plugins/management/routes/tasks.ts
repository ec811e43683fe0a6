/** Routes that list the tasks of plugins. */
import { taskJson } from '../../../admin/declared/tasks.ts';
import { objectList } from '../../../http/list-query.ts';
import type { Route } from '../../../http/route.ts';
import { listedVhosts } from '../objects/requests.ts';

export const taskRoutes: readonly Route[] = [
  taskList('/api/tasks', 'Lists the tasks of plugins in all virtual hosts in which the user has a permission.'),
  taskList('/api/tasks/:vhost', 'Lists the tasks of plugins in a virtual host.'),
];

function taskList(path: string, summary: string): Route {
  const handle: Route['handle'] = async (request, operations) => {
    const { vhost } = request.params;
    const vhosts = new Set(await listedVhosts(request, operations));
    const tasks = await operations.tasks.list(vhost === undefined ? {} : { vhost });
    // The settings can ask for a task in a virtual host that does not exist. Only administrators see it.
    const visible = tasks.filter((task) => vhosts.has(task.vhost) || request.user.has('administrator'));
    return objectList(visible.map(taskJson), request.query);
  };
  return { method: 'GET', path, tag: 'management', takesVhostHeader: true, summary, handle };
}
