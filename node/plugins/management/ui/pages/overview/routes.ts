/** The address of the Overview. */
import { type PageRoute, route } from '../../app/route.ts';
import { OverviewPage } from './overview-page.tsx';

export const overviewRoutes: readonly PageRoute[] = [
  route('/', OverviewPage, { section: 'Overview', title: 'Overview' }),
];
