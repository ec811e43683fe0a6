/** Links to connections and channels. */

import { href } from '../../address.ts';
import { Name } from '../../components/text.tsx';

interface ClientLinkProps {
  readonly kind: 'channels' | 'connections';
  readonly name: string;
  readonly application: string | undefined;
}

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

/** A link to a channel, or to a connection without channels, with the name of its application. */
export function ClientLink({ kind, name, application }: ClientLinkProps) {
  return <Name text={clientTitle(name, application)} href={href`${kind}/${name}`} />;
}
