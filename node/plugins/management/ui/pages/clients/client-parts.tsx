/** What the pages of connections and of channels have in common. */
import type { ComponentChildren } from 'preact';
import { path } from '../../api/client.ts';
import type { Resource } from '../../api/use-api.ts';
import { Empty, Loaded } from '../../components/page.tsx';
import type { Column } from '../../components/table.tsx';
import { Badge, type Fact, Name } from '../../components/text.tsx';
import { StateBadge } from '../../findings/state-badge.tsx';
import { formatTime } from '../../format.ts';
import { selectedVhost } from '../../state/preferences.ts';
import { NodeLink } from '../nodes/nodes-table.tsx';
import type { Client, Connection } from './types.ts';

export const OWNER_COLUMNS: readonly Column<Client>[] = [
  { title: 'User', sort: 'user', priority: 2, cell: ({ user }) => <Name text={user} /> },
  { title: 'Virtual host', sort: 'vhost', priority: 3, cell: ({ vhost }) => <Name text={vhost} /> },
  { title: 'Node', sort: 'node', isOptional: true, cell: ({ node }) => <NodeLink name={node} /> },
];

export function ownerFacts(client: Client): readonly Fact[] {
  return OWNER_COLUMNS.map(({ title, cell }) => [title, cell(client)]);
}

/** Returns the API path of a list in the selected virtual host. */
export function listPath(kind: 'connections' | 'channels'): string {
  return selectedVhost.value === '' ? kind : path`vhosts/${selectedVhost.value}/${kind}`;
}

export function ClientState({ state }: { readonly state: string | undefined }) {
  if (state === 'blocking')
    return (
      <Badge tone="warn" title="An alarm will block it when it publishes">
        blocking
      </Badge>
    );
  return <StateBadge state={state ?? ''} />;
}

/** Returns `since 14:32:10: low on memory`, or '' if the connection is not throttled. */
export function throttleText({ held_by, held_since }: Connection): string {
  return held_by ? `since ${formatTime(held_since)}: ${held_by}` : '';
}

/** Returns the name and version of the client library. */
export function productOf({ client_properties: properties }: Connection): string {
  return [properties?.['product'], properties?.['version']].filter((part) => typeof part === 'string').join(' ');
}

interface WhileOpenProps<T> {
  readonly from: Resource<T>;
  readonly what: 'connection' | 'channel';
  children(data: T): ComponentChildren;
}

export function WhileOpen<T>({ from, what, children }: WhileOpenProps<T>) {
  if (from.error?.status !== 404) return <Loaded from={from}>{children}</Loaded>;
  if (from.error.message.includes('no answer')) {
    return <Empty title={`This ${what} was not found`}>It is closed, or its node does not answer.</Empty>;
  }
  return (
    <Empty title={`This ${what} is closed`}>If its client has opened a new one, that {what} has another name.</Empty>
  );
}
