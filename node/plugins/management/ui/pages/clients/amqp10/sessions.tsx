/** The sessions and links of an AMQP 1.0 connection. Links without credit come first. */
import { useState } from 'preact/hooks';
import { href } from '../../../address.ts';
import { path } from '../../../api/client.ts';
import { useApi } from '../../../api/use-api.ts';
import { Button } from '../../../components/buttons.tsx';
import { Loaded, Section } from '../../../components/page.tsx';
import { type Column, Table } from '../../../components/table.tsx';
import { Badge, Count, Name } from '../../../components/text.tsx';
import { formatCount, formatTime, plural } from '../../../format.ts';
import type { Connection } from '../types.ts';

interface Session {
  readonly channel_number: number;
  readonly incoming_window: number;
  readonly remote_incoming_window: number;
  readonly window_closed_since: number | null;
  readonly outgoing_unsettled_deliveries: number;
  readonly incoming_links: readonly Link[];
  readonly outgoing_links: readonly Link[];
  readonly omitted_links: number;
}

/** The optional keys depend on the direction. */
interface Link {
  readonly handle: number;
  readonly link_name: string;
  readonly delivery_count: number;
  readonly credit: number;
  readonly target_address?: string | null;
  readonly snd_settle_mode?: string;
  readonly unconfirmed_messages?: number;
  readonly source_address?: string;
  readonly send_settled?: boolean;
  readonly no_credit_since?: number | null;
}

type LinkRow = Link & { readonly session: number };

const FIRST_ROWS = 50;

const LINK_COLUMNS: readonly Column<LinkRow>[] = [
  { title: 'Name', priority: 2, cell: (row) => <Name text={row.link_name} /> },
  { title: 'Client is', cell: (row) => ('source_address' in row ? 'receiver' : 'sender') },
  { title: 'Address', cell: addressOf },
  { title: 'Credit', isNumber: true, cell: (row) => <Allowance value={row.credit} since={row.no_credit_since} /> },
  { title: 'Delivery count', isNumber: true, priority: 2, cell: (row) => <Count value={row.delivery_count} /> },
  { title: 'Unconfirmed', isNumber: true, priority: 3, cell: (row) => <Count value={row.unconfirmed_messages} /> },
  { title: 'Mode', priority: 3, cell: (row) => row.snd_settle_mode ?? (row.send_settled ? 'settled' : 'unsettled') },
  { title: 'Session', isNumber: true, priority: 2, cell: (row) => row.session },
];

const SESSION_COLUMNS: readonly Column<Session>[] = [
  {
    title: 'Links',
    isNumber: true,
    priority: 2,
    cell: (row) => <Count value={linksOf(row).length + row.omitted_links} />,
  },
  { title: 'Unsettled', isNumber: true, cell: (row) => <Count value={row.outgoing_unsettled_deliveries} /> },
  {
    title: 'Window from client',
    isNumber: true,
    priority: 2,
    cell: (row) => <Allowance value={row.incoming_window} />,
  },
  {
    title: 'Window to client',
    isNumber: true,
    cell: (row) => <Allowance value={row.remote_incoming_window} since={row.window_closed_since} />,
  },
];

export function Sessions({ of: { name } }: { readonly of: Connection }) {
  const resource = useApi<readonly Session[]>(path`connections/${name}/sessions`);
  const channel: Column<Session> = {
    title: 'Session',
    cell: ({ channel_number: number }) => <a href={href`channels/${`${name} (${number})`}`}>Channel {number}</a>,
  };
  return (
    <Loaded from={resource} what="connection">
      {(sessions) => (
        <>
          <Links sessions={sessions} />
          <Section title="Sessions">
            <Table
              label="Sessions"
              columns={[channel, ...SESSION_COLUMNS]}
              rows={sessions}
              keyOf={(row) => String(row.channel_number)}
              empty="No sessions"
            />
          </Section>
        </>
      )}
    </Loaded>
  );
}

function Links({ sessions }: { readonly sessions: readonly Session[] }) {
  const [isComplete, setComplete] = useState(false);
  const links = sessions.flatMap(linksOf).sort((a, b) => Math.sign(a.credit) - Math.sign(b.credit));
  const rows = isComplete ? links : links.slice(0, FIRST_ROWS);
  const omitted = sessions.reduce((sum, session) => sum + session.omitted_links, 0);
  return (
    <Section title="Links">
      <Table
        label="Links"
        columns={LINK_COLUMNS}
        rows={rows}
        keyOf={(row) => `${row.session} ${row.handle}`}
        view={isComplete}
        empty="No links"
      />
      {rows.length < links.length && (
        <Button kind="quiet" onClick={() => setComplete(true)}>
          Show all {plural(links.length, 'link')}
        </Button>
      )}
      {omitted > 0 && <p class="dim">The list omits {plural(omitted, 'link')}.</p>}
    </Section>
  );
}

function linksOf({ channel_number: session, incoming_links, outgoing_links }: Session): LinkRow[] {
  return [...incoming_links, ...outgoing_links].map((link) => ({ ...link, session }));
}

function addressOf(link: Link) {
  const address = link.source_address ?? link.target_address;
  return address ? <Name text={address} /> : <span class="dim">in each message</span>;
}

/** A credit or a window. At 0, nothing is transferred. */
function Allowance({ value, since }: { readonly value: number; readonly since?: number | null | undefined }) {
  if (value > 0) return formatCount(value);
  return <Badge tone="warn">{since ? `0 since ${formatTime(since)}` : '0'}</Badge>;
}
