/** The addresses of the pages about exchanges. */
import { type PageRoute, route } from '../../app/route.ts';
import { ExchangePage } from './exchange-page.tsx';
import { ExchangesPage } from './exchanges-page.tsx';
import { RoutePage } from './route-page.tsx';

export const exchangeRoutes: readonly PageRoute[] = [
  route('/exchanges', ExchangesPage, { section: 'Exchanges', title: 'Exchanges' }),
  route('/exchanges/:vhost/:name', ExchangePage, { section: 'Exchanges', title: 'Exchange' }),
  route('/route', RoutePage, { section: 'Exchanges', title: 'Where would this message go?' }),
];
