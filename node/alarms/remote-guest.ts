/** Warns at the start if guest can log in from other hosts only because that is the default of the Docker image. */
import type { MetadataView } from '../../cluster/metadata-client.ts';
import type { NodeOptions } from '../wiring/node-options.ts';

export function warnOfRemoteGuest({ config, log }: NodeOptions, view: MetadataView): void {
  if (!config.values.isGuestRemote || config.isSet.has('loopbackUsers') || view.get('users', 'guest') === null) return;
  log.warn('the user guest can log in from other hosts; in production, delete it or set loopback_users.guest = true');
}
