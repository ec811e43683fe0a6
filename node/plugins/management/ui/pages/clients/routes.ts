/** The pages of connections and channels. */
import { type PageRoute, route } from '../../app/route.ts';
import { ChannelPage } from './channel-page.tsx';
import { ChannelsPage } from './channels-page.tsx';
import { ConnectionPage } from './connection-page.tsx';
import { ConnectionsPage } from './connections-page.tsx';

export const clientRoutes: readonly PageRoute[] = [
  route('/connections', ConnectionsPage, { section: 'Connections', title: 'Connections' }),
  route('/connections/:name', ConnectionPage, { section: 'Connections', title: 'Connection' }),
  route('/channels', ChannelsPage, { section: 'Channels', title: 'Channels' }),
  route('/channels/:name', ChannelPage, { section: 'Channels', title: 'Channel' }),
];
