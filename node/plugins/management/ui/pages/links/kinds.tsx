/** What differs between shovels and federation. The pages for both are built from these descriptions. */
import { href } from '../../address.ts';
import { path } from '../../api/client.ts';
import type { Preset } from '../../components/arguments.tsx';
import type { Column } from '../../components/table.tsx';
import { Name } from '../../components/text.tsx';
import { InlineName } from '../../findings/finding-text.tsx';
import { hasTag } from '../../state/user.ts';
import { NameLink } from '../exchanges/names.tsx';

type Side = 'src' | 'dest';
type Detail = 'name' | 'upstream' | 'id' | 'uri' | 'queue' | 'exchange' | 'upstream_queue' | 'upstream_exchange';

/** A row of `/api/shovels` or `/api/federation-links`. Its URIs have no credentials. */
export interface Link extends Partial<Record<Detail | `${Side}_${'uri' | 'queue' | 'exchange'}`, string>> {
  /** A static shovel has none. */
  readonly vhost?: string;
  readonly node: string;
  readonly task_state: string;
  readonly forwarded: number;
  readonly pending: number;
  readonly failures?: number;
  /** The messages that were dropped, because no binding of the destination has matched them. */
  readonly unroutable?: number;
  readonly oldest_unconfirmed_ms: number;
  readonly last_error: string | null;
  readonly last_error_at: string | null;
}

export type LinkKind = typeof SHOVELS | typeof FEDERATION;

const preset = (name: string, type: Preset['type'], hint: string): Preset => ({ name, type, hint });
const SHARED_PRESETS = [
  preset('ack-mode', 'string', 'on-confirm, on-publish, no-ack'),
  preset('reconnect-delay', 'number', 'seconds'),
];

const shovelColumns: readonly Column<Link>[] = [
  { title: 'Name', cell: ({ vhost, name = '' }) => <ParameterLink kind={SHOVELS} vhost={vhost} name={name} /> },
  {
    title: 'Source',
    priority: 2,
    cell: (it) => <End defaultVhost="/" uri={it.src_uri} queue={it.src_queue} exchange={it.src_exchange} />,
  },
  {
    title: 'Destination',
    priority: 2,
    cell: (it) => <End defaultVhost="/" uri={it.dest_uri} queue={it.dest_queue} exchange={it.dest_exchange} />,
  },
];

const federationColumns: readonly Column<Link>[] = [
  {
    title: 'Exchange or queue',
    cell: ({ vhost = '', queue, exchange }) => (
      <NameLink vhost={vhost} kind={queue ? 'queue' : 'exchange'} name={queue ?? exchange ?? ''} />
    ),
  },
  {
    title: 'Upstream',
    priority: 2,
    cell: ({ vhost, upstream }) => upstream && <ParameterLink kind={FEDERATION} vhost={vhost} name={upstream} />,
  },
  {
    title: 'Source',
    priority: 2,
    cell: (it) => (
      <End defaultVhost={it.vhost ?? ''} uri={it.uri} queue={it.upstream_queue} exchange={it.upstream_exchange} />
    ),
  },
];

export const SHOVELS = {
  plugin: 'rabbitmq_shovel',
  title: 'Shovels',
  linkNoun: 'shovel',
  statusPath: 'shovels',
  command: 'shovel_status',
  columns: shovelColumns,
  restartPath: ({ vhost = '', name = '' }: Link) => path`shovels/vhost/${vhost}/${name}/restart`,
  component: 'shovel',
  parametersTitle: 'Dynamic shovels',
  noun: 'shovel',
  address: 'dynamic-shovels',
  /** The prefix of the keys of each broker in the parameter, and its title. */
  sides: [
    ['src-', 'Source'],
    ['dest-', 'Destination'],
  ],
  presets: [
    preset('src-exchange', 'string', 'instead of a queue'),
    preset('src-exchange-key', 'string', 'binding key'),
    preset('dest-exchange', 'string', 'instead of a queue'),
    preset('dest-exchange-key', 'string', 'routing key'),
    preset('src-prefetch-count', 'number', 'messages'),
    { ...preset('src-delete-after', 'string', 'never, queue-length or a number'), mayBeNumber: true },
    preset('dest-add-forward-headers', 'boolean', 'true or false'),
    ...SHARED_PRESETS,
  ],
  queueHint: 'Leave it empty to use an exchange.',
  purpose: 'A shovel moves messages from a queue or an exchange to another, in this cluster or on another broker.',
  example: (uri: string) => `{"src-uri": "${uri}", "src-queue": "a", "dest-uri": "${uri}", "dest-queue": "b"}`,
  /** Returns the virtual host of a URI that names none. */
  defaultVhost: (_own: string) => '/',
} as const;

export const FEDERATION = {
  plugin: 'rabbitmq_federation',
  title: 'Federation',
  linkNoun: 'link',
  statusPath: 'federation-links',
  command: 'federation_status',
  columns: federationColumns,
  restartPath: ({ vhost = '', id = '', node }: Link) =>
    path`federation-links/vhost/${vhost}/${id}/${node || 'none'}/restart`,
  component: 'federation-upstream',
  parametersTitle: 'Upstreams',
  noun: 'upstream',
  address: 'federation-upstreams',
  sides: [['', 'Upstream']],
  presets: [
    preset('exchange', 'string', 'name on the upstream'),
    preset('max-hops', 'number', 'links that a message may pass'),
    preset('expires', 'number', 'milliseconds'),
    preset('message-ttl', 'number', 'milliseconds'),
    preset('prefetch-count', 'number', 'messages'),
    preset('trust-user-id', 'boolean', 'true or false'),
    ...SHARED_PRESETS,
  ],
  queueHint: 'Default: the name of the federated queue.',
  purpose:
    'An exchange or a queue receives messages from another broker if its policy names that upstream in the key federation-upstream.',
  example: () => '{"uri": "amqp://USER:PASSWORD@HOST"}',
  defaultVhost: (own: string) => own,
} as const;

/** Returns the name of the parameter that defines a link. */
export function parameterOf(link: Link): string {
  return link.upstream ?? link.name ?? '';
}

export function ParameterLink({
  kind,
  vhost,
  name,
}: {
  readonly kind: LinkKind;
  readonly vhost: string | undefined;
  readonly name: string;
}) {
  return <Name text={name} href={vhost && hasTag('policymaker') ? href`${kind.address}/${vhost}/${name}` : null} />;
}

interface EndProps extends Readonly<Record<'uri' | 'queue' | 'exchange', unknown>> {
  readonly defaultVhost: string;
}

/** One end of a link: a queue or an exchange, its broker, and its virtual host unless the URI names it. */
export function End({ uri, queue, exchange, defaultVhost }: EndProps) {
  const namesVhost = [uri].flat().every((one) => /^[^/]*\/\/[^/?]*\/[^?]/.test(String(one)));
  const name = queue ?? exchange;
  return (
    <>
      {name !== undefined && (
        <div>
          <span class="dim">{queue === undefined ? 'exchange' : 'queue'}</span> <Name text={String(name)} />
        </div>
      )}
      {uri !== undefined && (
        <div class="pair">
          <InlineName text={[uri].flat().join(' ')} />
          {!namesVhost && (
            <div class="dim">
              virtual host <Name text={defaultVhost} />
            </div>
          )}
        </div>
      )}
    </>
  );
}
