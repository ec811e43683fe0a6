/** The permissions and topic permissions of one user in all virtual hosts, or of all users in one virtual host. */

import { useSignal } from '@preact/signals';
import type { ComponentChildren } from 'preact';
import { useMemo } from 'preact/hooks';
import { path } from '../../api/client.ts';
import { useApi } from '../../api/use-api.ts';
import { DialogButton } from '../../components/dialog.tsx';
import { TextField } from '../../components/form.tsx';
import { Empty, Loaded, Section } from '../../components/page.tsx';
import { type Column, Table } from '../../components/table.tsx';
import { Name } from '../../components/text.tsx';
import { DeleteButton } from '../../findings/delete-button.tsx';
import { sh } from '../../format.ts';
import { actionsColumn, OWNER_TITLES, OwnerField, type OwnerKind, OwnerLink, Pattern } from './parts.tsx';
import { type Change, PreviewedForm } from './previewed-change.tsx';

type Grant = Readonly<Record<OwnerKind, string>>;
type Permission = Grant & Readonly<Record<'configure' | 'write' | 'read', string>>;
type TopicPermission = Grant & Readonly<Record<'exchange' | 'write' | 'read', string>>;

interface OwnerProps {
  readonly kind: OwnerKind;
  readonly owner: string;
}

const OTHER = { user: 'vhost', vhost: 'user' } as const;
const NAMES_SHOWN_MAX = 3;

/** Returns a list column with the virtual hosts of each user, or with the users of each virtual host. */
export function useAccessColumn(kind: OwnerKind): Column<{ readonly name: string }> {
  const { data } = useApi<readonly Grant[]>('permissions?columns=user,vhost');
  const other = OTHER[kind];
  const cell = ({ name }: { readonly name: string }) => {
    if (data === null) return null;
    const names = data
      .filter((grant) => grant[kind] === name)
      .map((grant) => grant[other])
      .sort();
    return (
      <>
        {names.length === 0 && <span class="dim">{kind === 'user' ? 'No access' : 'No users'}</span>}
        {names.slice(0, NAMES_SHOWN_MAX).map((text, index) => [index > 0 && ', ', <Name key={text} text={text} />])}
        {names.length > NAMES_SHOWN_MAX && ` and ${names.length - NAMES_SHOWN_MAX} more`}
      </>
    );
  };
  return { title: `${OWNER_TITLES[other]}s`, isWrapped: true, priority: 2, cell };
}

export function Permissions({ kind, owner }: OwnerProps) {
  const [user, vhost] = kind === 'user' ? [owner, '/'] : ['USER', owner];
  return (
    <Grants kind={kind} owner={owner} isTopic={false}>
      <Empty title="No permissions" command={sh`warrenctl set_permissions -p ${vhost} ${user} '.*' '.*' '.*'`}>
        A user needs permissions in a virtual host to connect to it.
      </Empty>
    </Grants>
  );
}

export function TopicPermissions(owner: OwnerProps) {
  return (
    <Grants {...owner} isTopic>
      No topic permissions. Every routing key is allowed.
    </Grants>
  );
}

/** Shows its children if there are no grants. */
function Grants({ kind, owner, isTopic, children }: OwnerProps & { isTopic: boolean; children: ComponentChildren }) {
  const [title, list] = isTopic ? ['Topic permissions', 'topic-permissions'] : ['Permissions', 'permissions'];
  const grants = useApi<readonly (Permission & TopicPermission)[]>(path`${kind}s/${owner}/${list}?sort=${OTHER[kind]}`);
  const columns: readonly Column<Permission & TopicPermission>[] = [
    { title: OWNER_TITLES[OTHER[kind]], cell: (row) => <OwnerLink kind={OTHER[kind]} name={row[OTHER[kind]]} /> },
    isTopic
      ? { title: 'Exchange', cell: ({ exchange }) => <Name text={exchange || '(AMQP default)'} /> }
      : { title: 'Configure', cell: ({ configure }) => <Pattern text={configure} /> },
    { title: 'Write', cell: ({ write }) => <Pattern text={write} /> },
    { title: 'Read', cell: ({ read }) => <Pattern text={read} /> },
    grantActions(kind, isTopic),
  ];
  const set = (
    <DialogButton text={`Set ${title.toLowerCase()}`}>
      <GrantForm isTopic={isTopic} {...{ [kind]: owner }} />
    </DialogButton>
  );
  return (
    <Section title={title} actions={set}>
      <Loaded from={grants}>
        {(rows) => <Table label={title} columns={columns} rows={rows} keyOf={pathOf} empty={children} />}
      </Loaded>
    </Section>
  );
}

function grantActions(kind: OwnerKind, isTopic: boolean): Column<Grant & { readonly exchange?: string }> {
  const noun = isTopic ? 'topic permissions' : 'permissions';
  return actionsColumn((row) => {
    const name = `${row[OTHER[kind]]}${isTopic ? ` on ${row.exchange}` : ''}`;
    return (
      <>
        <DialogButton kind="quiet" text="Edit" title={`Edit ${noun}`} label={`Edit ${noun} for ${name}`}>
          <GrantForm isTopic={isTopic} {...row} />
        </DialogButton>
        <DeleteButton kind="quiet" target={pathOf(row)} verb="Clear" what={`${noun} for`} name={name} done="Cleared" />
      </>
    );
  });
}

/** If the chosen grant exists, the form shows it, and cannot overwrite a newer one. */
function GrantForm({ isTopic, ...given }: Partial<TopicPermission> & { readonly isTopic: boolean }) {
  const [user, vhost, exchange] = [
    useSignal(given.user ?? ''),
    useSignal(given.vhost ?? ''),
    useSignal(given.exchange ?? ''),
  ];
  const patterns = { configure: useSignal('.*'), write: useSignal('.*'), read: useSignal('.*') };
  const rights = isTopic ? (['write', 'read'] as const) : (['configure', 'write', 'read'] as const);
  const once = { isPolled: false };
  const grants = useApi<readonly (Permission & TopicPermission)[]>(
    user.value === '' ? null : path`users/${user.value}/${isTopic ? 'topic-' : ''}permissions`,
    once,
  );
  const present = grants.data?.find(
    (row) => row.vhost === vhost.value && (!isTopic || row.exchange === exchange.value),
  );
  const key = { user: user.value, vhost: vhost.value, ...(isTopic && { exchange: exchange.value }) };
  const expected = useMemo(() => {
    if (present !== undefined) for (const right of rights) patterns[right].value = present[right];
    return present;
  }, [present && pathOf(key)]);
  const exchanges = useApi<readonly { name: string; type: string; arguments?: Record<string, unknown> }[]>(
    isTopic && vhost.value !== '' ? path`exchanges/${vhost.value}?columns=name,type,arguments` : null,
    once,
  );
  const topics = (exchanges.data ?? [])
    .filter((it) => it.type === 'topic' || it.arguments?.['x-delayed-type'] === 'topic')
    .map(({ name }) => name);
  const change = (): Change => {
    if (key.user === '' || key.vhost === '') throw new Error('Choose a user and a virtual host.');
    if (key.exchange === '' && given.exchange === undefined) throw new Error('Choose an exchange.');
    if (grants.data === null) throw grants.error ?? new Error('Reading the present permissions…');
    return {
      target: pathOf(key),
      body: { ...key, ...Object.fromEntries(rights.map((it) => [it, patterns[it].value])) },
    };
  };
  return (
    <PreviewedForm read={change} expected={expected} done={isTopic ? 'Topic permissions set' : 'Permissions set'}>
      <div class="fields">
        <OwnerField kind="user" value={user} isDisabled={given.user !== undefined} />
        <OwnerField kind="vhost" value={vhost} isDisabled={given.vhost !== undefined} />
      </div>
      {isTopic && (
        <TextField
          label="Exchange"
          value={exchange}
          suggestions={topics}
          isRequired
          isDisabled={given.exchange !== undefined}
        />
      )}
      <p class="dim" role="status">
        {present !== undefined && <b>These permissions exist, and Apply replaces them. </b>}
        Regular expressions for {isTopic ? 'routing keys' : 'names'}: .* allows all, and an empty field allows none.
      </p>
      {!isTopic && (
        <TextField label="Configure" value={patterns.configure} hint="Queues and exchanges to declare and delete" />
      )}
      <TextField
        label="Write"
        value={patterns.write}
        hint={isTopic ? 'Published messages' : 'Exchanges to publish to, and destinations of bindings'}
      />
      <TextField
        label="Read"
        value={patterns.read}
        hint={isTopic ? 'Bindings' : 'Queues to consume from, and sources of bindings'}
      />
    </PreviewedForm>
  );
}

/** With an empty name of an exchange, the path addresses the topic permissions for all exchanges. */
function pathOf({ vhost, user, exchange }: Grant & { readonly exchange?: string }): string {
  if (exchange === undefined) return path`permissions/${vhost}/${user}`;
  return path`topic-permissions/${vhost}/${user}/${exchange}`.replace(/\/$/, '');
}
