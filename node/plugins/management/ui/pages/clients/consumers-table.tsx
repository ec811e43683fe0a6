/** The consumers of a queue or of a client. Those that have held a message longest come first. */
import { useState } from 'preact/hooks';
import { href } from '../../address.ts';
import { Button } from '../../components/buttons.tsx';
import { type Column, Table } from '../../components/table.tsx';
import { Count, Name, Pairs } from '../../components/text.tsx';
import { formatCount, formatDuration, plural } from '../../format.ts';
import { currentUser, hasTag } from '../../state/user.ts';
import { ClientLink, clientTitle } from './links.tsx';
import type { Consumer } from './types.ts';

interface ConsumersTableProps {
  readonly consumers: readonly Consumer[] | undefined;
  /** The object that the page shows. The table links to the other side. */
  readonly of: 'queue' | 'client';
}

const FIRST_ROWS = 50;

const SIDES: Readonly<Record<ConsumersTableProps['of'], Column<Consumer>>> = {
  queue: { title: 'Channel', cell: clientLink },
  client: {
    title: 'Queue',
    cell: ({ queue }) => <Name text={queue.name} href={href`queues/${queue.vhost}/${queue.name}`} />,
  },
};

const COLUMNS: readonly Column<Consumer>[] = [
  { title: 'Consumer tag', priority: 2, cell: (row) => <Name text={row.consumer_tag} /> },
  { title: 'Unacked', isNumber: true, cell: (row) => <Count value={row.messages_unacknowledged} /> },
  {
    title: 'Prefetch',
    isNumber: true,
    priority: 2,
    cell: (row) =>
      row.credit === undefined ? formatPrefetch(row.prefetch_count) : `credit ${formatCount(row.credit)}`,
  },
  { title: 'Oldest unacked', isNumber: true, cell: (row) => formatDuration(row.oldest_unacknowledged_ms) },
  { title: 'Timeout', isNumber: true, priority: 3, cell: (row) => formatDuration(row.consumer_timeout || null) },
  { title: 'Ack mode', priority: 3, cell: (row) => (row.ack_required ? 'manual' : 'automatic') },
  {
    title: 'State',
    priority: 2,
    cell: (row) => `${row.active ? 'active' : 'waiting'}${row.exclusive ? ', exclusive' : ''}`,
  },
  { title: 'Arguments', priority: 3, isWrapped: true, cell: (row) => <Pairs of={row.arguments} /> },
];

const STREAM_COLUMNS: readonly Column<Consumer>[] = [
  { title: 'Lag', isNumber: true, cell: (row) => <Count value={row.offset_lag} /> },
  { title: 'Offset', isNumber: true, priority: 2, cell: (row) => formatCount(row.offset) },
];

export function ConsumersTable({ consumers = [], of }: ConsumersTableProps) {
  const [isComplete, setComplete] = useState(false);
  const sorted = consumers.toSorted((a, b) => heldMinutes(b) - heldMinutes(a));
  const hasStream = consumers.some(({ offset }) => offset !== undefined);
  const rows = isComplete ? sorted : sorted.slice(0, FIRST_ROWS);
  return (
    <>
      <Table
        label="Consumers"
        columns={[SIDES[of], ...(hasStream ? STREAM_COLUMNS : []), ...COLUMNS]}
        rows={rows}
        keyOf={(row) => `${row.channel_details.name} ${row.consumer_tag}`}
        view={isComplete}
        empty="No consumers"
      />
      {rows.length < sorted.length && (
        <Button kind="quiet" onClick={() => setComplete(true)}>
          Show all {plural(sorted.length, 'consumer')}
        </Button>
      )}
    </>
  );
}

export function formatPrefetch(count: number | undefined): string {
  return count === 0 ? 'no limit' : formatCount(count);
}

/** Returns the age of the oldest delivery in whole minutes, so that healthy consumers keep their order in the table. */
function heldMinutes({ oldest_unacknowledged_ms: ms = 0 }: Consumer): number {
  return Math.floor(ms / 60_000);
}

/** Links to the channel of a consumer. Channels are numbered from 1; a consumer without one links to its connection. */
function clientLink({ channel_details: channel }: Consumer) {
  const { name, connection_name, number, user, user_provided_name: application } = channel;
  if (!hasTag('monitoring') && user !== currentUser.value?.name) return <Name text={clientTitle(name, application)} />;
  return number > 0 ? (
    <ClientLink kind="channels" name={name} application={application} />
  ) : (
    <ClientLink kind="connections" name={connection_name} application={application} />
  );
}
