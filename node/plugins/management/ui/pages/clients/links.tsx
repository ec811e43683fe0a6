/** Links to connections and channels. */

import { href } from '../../address.ts';
import { path } from '../../api/client.ts';
import { useApi } from '../../api/use-api.ts';
import { Name } from '../../components/text.tsx';
import type { Connection } from './types.ts';

/** Removes the broker's address from the name of a connection or channel: `10.0.0.7:41022 (1)`. */
export function shortName(name: string): string {
  return name.replace(/ -> \S+/, '');
}

export function ConnectionLink({ name, text }: { readonly name: string; readonly text?: string | undefined }) {
  return <Name text={text || shortName(name)} href={href`connections/${name}`} />;
}

/** Puts the name of the application, if it has one, before the short name: `billing, 10.0.0.7:41022 (1)`. */
export function clientTitle(name: string, application: string | undefined): string {
  return application ? `${application}, ${shortName(name)}` : shortName(name);
}

/** Reads the name that a client gave to its connection. @param name of a connection or a channel */
export function useApplication(name: string): string | undefined {
  const call = `${path`connections/${name.replace(/ \(\d+\)$/, '')}`}?columns=user_provided_name`;
  return useApi<Pick<Connection, 'user_provided_name'>>(call, { isPolled: false }).data?.user_provided_name;
}

/** A link to a channel, or to a connection without channels, with the name of its application. */
export function ClientLink({ kind, name }: { readonly kind: 'channels' | 'connections'; readonly name: string }) {
  return <Name text={clientTitle(name, useApplication(name))} href={href`${kind}/${name}`} />;
}
