/**
 * The largest message groups of a queue and those with settings, or the group that the user searches. Their keys are
 * parts of messages, so the user needs the read permission.
 */
import { useState } from 'preact/hooks';
import { href } from '../../address.ts';
import { path, withQuery } from '../../api/client.ts';
import { useApi } from '../../api/use-api.ts';
import { useSettled } from '../../components/list-controls.tsx';
import { Loaded, Section } from '../../components/page.tsx';
import { type Column, Table } from '../../components/table.tsx';
import { Count, Name } from '../../components/text.tsx';
import { refusalOf } from '../../findings/permissions.ts';
import { formatDuration } from '../../format.ts';
import { actionsColumn } from '../admin/parts.tsx';
import { GroupButtons } from './group-settings.tsx';
import type { MessageGroup, QueueName } from './types.ts';

const columnsOf = ({ vhost, name }: QueueName): readonly Column<MessageGroup>[] => [
  {
    title: 'Key',
    cell: ({ key }) =>
      key ? (
        <a class="group-key" href={withQuery(href`queues/${vhost}/${name}/messages`, { group: key })}>
          <Name text={key} />
        </a>
      ) : (
        <span class="dim">{key === null ? 'not read yet' : 'no key'}</span>
      ),
  },
  { title: 'Waiting', isNumber: true, cell: ({ waiting }) => <Count value={waiting} /> },
  { title: 'Running', isNumber: true, priority: 2, cell: ({ running }) => <Count value={running} /> },
  { title: 'Oldest', isNumber: true, priority: 2, cell: ({ oldest_ms }) => formatDuration(oldest_ms ?? undefined) },
  {
    title: 'Settings',
    isWrapped: true,
    cell: ({ settings }) =>
      Object.entries(settings ?? {})
        .map(([name, value]) => (value === true ? name : `${name} ${value}`))
        .join(', '),
  },
];

export function Groups({ vhost, name }: QueueName) {
  const refusal = refusalOf('read', vhost, 'queue', name);
  const [text, setText] = useState('');
  const searched = useSettled(text.trim());
  const call = withQuery(path`operations/list_message_groups/${vhost}`, { queue: name, limit: '10', key: searched });
  const list = useApi<readonly MessageGroup[]>(refusal ? null : call);
  const buttons = actionsColumn<MessageGroup>((group) => group.key && <GroupButtons {...{ vhost, name, group }} />);
  const search = (
    <input
      type="search"
      aria-label="Find a group"
      placeholder="Find by exact key"
      value={text}
      onInput={(event) => setText(event.currentTarget.value)}
    />
  );
  return (
    <Section title="Groups" actions={!refusal && search}>
      {refusal ? (
        <p class="dim">{refusal}</p>
      ) : (
        <Loaded from={list}>
          {(rows) => (
            <Table
              label="Groups"
              columns={[...columnsOf({ vhost, name }), buttons]}
              rows={rows}
              view={list.path}
              keyOf={({ key }) => JSON.stringify(key)}
            />
          )}
        </Loaded>
      )}
    </Section>
  );
}
