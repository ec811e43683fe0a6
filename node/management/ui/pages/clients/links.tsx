/** Links to connections and channels. */
import { href } from '../../address.ts';
import { Name } from '../../components/text.tsx';

/** Removes the broker's address from the name of a connection or channel: `10.0.0.7:41022 (1)`. */
export function shortName(name: string): string {
  return name.replace(/ -> \S+/, '');
}

export function ConnectionLink({ name, text }: { readonly name: string; readonly text?: string | undefined }) {
  return <Name text={text || shortName(name)} href={href`connections/${name}`} />;
}

export function ChannelLink({ name }: { readonly name: string }) {
  return <Name text={shortName(name)} href={href`channels/${name}`} />;
}
