/** The address of the list of tasks. */
import { type PageRoute, route } from '../../app/route.ts';
import { TasksPage } from './tasks-page.tsx';

export const taskRoutes: readonly PageRoute[] = [route('/tasks', TasksPage, { section: 'Admin', title: 'Tasks' })];
