/** The pages of MQTT clients and their sessions. */
import { type PageRoute, route } from '../../app/route.ts';
import { DevicePage } from './device-page.tsx';
import { DevicesPage } from './devices-page.tsx';

export const deviceRoutes: readonly PageRoute[] = [
  route('/devices', DevicesPage, { section: 'Connections', title: 'Devices' }),
  route('/devices/:vhost/:name', DevicePage, { section: 'Connections', title: 'Device' }),
];
