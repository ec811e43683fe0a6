/** Shows the progress of `warrenctl migrate`: a page, and a notice for the Overview. Both only read. */
import { path } from '../../api/client.ts';
import { useApi } from '../../api/use-api.ts';
import { Empty, ErrorText, Loaded, Page, Section } from '../../components/page.tsx';
import { PagedTable } from '../../components/paged-table.tsx';
import { type Column, sum, Table } from '../../components/table.tsx';
import { Badge, Count, Meter, Name, Rate } from '../../components/text.tsx';
import { formatDuration, plural } from '../../format.ts';
import { NameLink } from '../exchanges/names.tsx';

const PHASES = { none: '', moving: 'Moving from', returning: 'Moving back to', ending: 'Ending the migration from' };
const DIRECTIONS = { to_warren: 'to Warren', to_source: 'to old broker', none: '–' };

interface Queue
  extends Readonly<Record<`${'' | 'consumers_'}on_${'source' | 'warren'}` | 'moved' | 'rate' | 'progress', number>> {
  readonly vhost: string;
  readonly name: string;
  readonly direction: keyof typeof DIRECTIONS;
  readonly seconds_left: number | null;
  readonly error: string | null;
}

type Application = Readonly<Record<'name' | 'user' | 'vhost' | 'host' | 'protocol', string> & { connections: number }>;

/** The response of `GET /api/migration`. */
interface Migration {
  readonly phase: keyof typeof PHASES;
  readonly source: string | null;
  readonly source_error: string | null;
  readonly queues: readonly Queue[];
  readonly applications: readonly Application[];
}

const QUEUE_COLUMNS: readonly Column<Queue>[] = [
  { title: 'Queue', cell: ({ vhost, name }) => <NameLink vhost={vhost} kind="queue" name={name} /> },
  { title: 'Virtual host', priority: 3, cell: ({ vhost }) => <Name text={vhost} /> },
  { title: 'Direction', priority: 2, cell: ({ direction }) => DIRECTIONS[direction] },
  {
    title: 'Progress',
    cell: ({ progress }) => (
      <Meter value={progress} max={1}>
        {Math.floor(100 * progress)}%
      </Meter>
    ),
  },
  {
    title: 'On old broker',
    isNumber: true,
    priority: 2,
    cell: (it) => holdingsOf(it.on_source, it.consumers_on_source),
  },
  { title: 'On Warren', isNumber: true, priority: 2, cell: (it) => holdingsOf(it.on_warren, it.consumers_on_warren) },
  { title: 'Moved', isNumber: true, priority: 3, cell: ({ moved }) => <Count value={moved} /> },
  { title: 'Rate', isNumber: true, cell: ({ rate }) => <Rate value={rate} /> },
  {
    title: 'Time left',
    isNumber: true,
    cell: ({ seconds_left }) => formatDuration(seconds_left ? seconds_left * 1000 : null),
  },
];

const APPLICATION_COLUMNS: readonly Column<Application>[] = [
  { title: 'Application', cell: ({ name }) => (name ? <Name text={name} /> : <span class="dim">no name</span>) },
  { title: 'Host', cell: ({ host }) => <Name text={host} /> },
  { title: 'User', priority: 2, cell: ({ user }) => <Name text={user} /> },
  { title: 'Virtual host', priority: 2, cell: ({ vhost }) => <Name text={vhost} /> },
  { title: 'Protocol', priority: 3, cell: ({ protocol }) => protocol },
  { title: 'Connections', isNumber: true, priority: 2, cell: ({ connections }) => <Count value={connections} /> },
];

export function MigrationPage() {
  return (
    <Page title="Migration" api="migration" command="migrate status">
      <Loaded from={useApi<Migration>('migration')}>
        {(migration) =>
          migration.phase === 'none' ? (
            <Empty title="No migration is running" command="warrenctl migrate check URL">
              To move from a running RabbitMQ, first run this check with the URL of its management API. It changes
              nothing, and <code>warrenctl migrate start URL</code> then starts the move.
            </Empty>
          ) : (
            <Progress {...migration} />
          )
        }
      </Loaded>
    </Page>
  );
}

export function MigrationNotice() {
  const { data } = useApi<Migration>('migration');
  if (data === null || data.phase === 'none') return null;
  return (
    <p class="links-summary">
      <Summary {...data} /> <a href="#/migration">Show the migration</a>
    </p>
  );
}

function Progress(migration: Migration) {
  const { source_error, queues, applications } = migration;
  return (
    <>
      <p class="links-summary">
        <Summary {...migration} />
      </p>
      <ErrorText error={source_error} />
      <Section title="Queues">
        <PagedTable
          label="Queues"
          columns={QUEUE_COLUMNS}
          rows={queues.toSorted((a, b) => rankOf(a) - rankOf(b))}
          keyOf={({ vhost, name }) => path`${vhost}/${name}`}
          nameOf={({ name }) => name}
          detail={({ error }) =>
            error && (
              <div class="row-error">
                <Badge tone="bad">Error</Badge> <bdi>{error}</bdi>
              </div>
            )
          }
          empty="None"
        />
      </Section>
      <Section title="Applications on the old broker">
        <Table
          label="Applications"
          columns={APPLICATION_COLUMNS}
          rows={applications}
          keyOf={({ name, user, vhost, host, protocol }) => path`${name}/${user}/${vhost}/${host}/${protocol}`}
          empty={source_error === null ? 'None' : 'Unknown'}
        />
      </Section>
    </>
  );
}

/** Gives no figures while the old broker cannot be read, because a zero would suggest that it can be switched off. */
function Summary({ phase, source, source_error, queues, applications }: Migration) {
  const failed = queues.filter(({ error }) => error !== null).length;
  const messages = plural(
    sum(queues, ({ on_source }) => on_source),
    'message',
  );
  return (
    <>
      {PHASES[phase]} <bdi>{source}</bdi>.{' '}
      {source_error === null ? (
        `The old broker has ${messages} and ${plural(applications.length, 'application')}.`
      ) : (
        <Badge tone="bad">The old broker cannot be read</Badge>
      )}{' '}
      {failed > 0 && <Badge tone="bad">{plural(failed, 'queue')} with an error</Badge>}
    </>
  );
}

/** Queues with an error come first, and finished ones last. */
function rankOf({ error, progress }: Queue): number {
  return error === null ? Math.floor(progress) : -1;
}

function holdingsOf(messages: number, consumers: number) {
  return (
    <>
      <Count value={messages} />
      {consumers > 0 && <div class="dim">{plural(consumers, 'consumer')}</div>}
    </>
  );
}
