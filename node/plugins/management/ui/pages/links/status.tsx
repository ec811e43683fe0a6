/** The status of shovels and of federation links, with the buttons that restart and resume them. */
import type { ComponentChildren } from 'preact';
import { api, path } from '../../api/client.ts';
import { useApi } from '../../api/use-api.ts';
import { ActionButton } from '../../components/buttons.tsx';
import { DialogButton } from '../../components/dialog.tsx';
import { Form } from '../../components/form.tsx';
import { Empty, Loaded, Page } from '../../components/page.tsx';
import { PagedTable } from '../../components/paged-table.tsx';
import type { Column } from '../../components/table.tsx';
import { Badge, Count, Name, Pairs } from '../../components/text.tsx';
import { StateBadge } from '../../findings/state-badge.tsx';
import { formatCount, formatDuration, formatTime, plural, sh } from '../../format.ts';
import { inVhost, selectedVhost, vhostNames } from '../../state/preferences.ts';
import { hasTag } from '../../state/user.ts';
import { actionsColumn } from '../admin/parts.tsx';
import { type Link, type LinkKind, parameterOf } from './kinds.tsx';

const VHOST: Column<Link> = {
  title: 'Virtual host',
  priority: 3,
  cell: ({ vhost }) => (vhost ? <Name text={vhost} /> : <Badge>static</Badge>),
};
const FIGURES: readonly Column<Link>[] = [
  { title: 'State', cell: ({ task_state, node }) => <StateBadge state={task_state} title={node} /> },
  { title: 'Forwarded', isNumber: true, priority: 2, cell: ({ forwarded }) => <Count value={forwarded} /> },
  { title: 'Unconfirmed', isNumber: true, priority: 2, cell: unconfirmedOf },
  { title: 'Dropped', isNumber: true, priority: 2, cell: ({ unroutable = 0 }) => <Count value={unroutable} /> },
  { title: 'Failures', isNumber: true, priority: 3, cell: ({ failures = 0 }) => <Count value={failures} /> },
];

export function statusPage(kind: LinkKind) {
  return function StatusPage() {
    const call = inVhost(kind.statusPath);
    const links = useApi<readonly Link[]>(call);
    const empty = (
      <Empty title={`No ${kind.linkNoun}s`}>
        {kind.purpose}{' '}
        {hasTag('policymaker') && (
          <>
            Add it under <a href={`#/${kind.address}`}>{kind.parametersTitle}</a>.
          </>
        )}
      </Empty>
    );
    return (
      <Page title={kind.title} note={links.data && summaryOf(kind, links.data)} api={call} command={kind.command}>
        <PluginNotice kind={kind} />
        <Loaded from={links} what="virtual host">
          {(rows) => <LinksTable kind={kind} rows={rows} empty={empty} />}
        </Loaded>
      </Page>
    );
  };
}

/** Links that do not run come first. */
export function LinksTable({
  kind,
  rows,
  empty,
}: {
  readonly kind: LinkKind;
  readonly rows: readonly Link[];
  readonly empty: ComponentChildren;
}) {
  const nameOf = (link: Link) => link.name ?? `${link.queue ?? link.exchange} from ${link.upstream}`;
  const action = (link: Link) =>
    link.task_state === 'failed' && link.last_error?.startsWith('paused:') ? (
      <DialogButton kind="quiet" text="Resume" label={`Resume ${nameOf(link)}`} title={`Resume this ${kind.noun}?`}>
        <ResumeForm target={path`parameters/${kind.component}/${link.vhost ?? ''}/${parameterOf(link)}`} />
      </DialogButton>
    ) : (
      <ActionButton
        kind="quiet"
        label={`Restart ${nameOf(link)}`}
        run={() => api.delete(kind.restartPath(link))}
        done="Restarted"
      >
        Restart
      </ActionButton>
    );
  const columns = [
    ...kind.columns,
    ...(selectedVhost.value === '' && vhostNames.value.length > 1 ? [VHOST] : []),
    ...FIGURES,
    // The routes cannot address a static shovel.
    ...(hasTag('policymaker') ? [actionsColumn<Link>((link) => link.vhost && action(link))] : []),
  ];
  return (
    <PagedTable
      label={`${kind.linkNoun}s`}
      columns={columns}
      rows={rows.toSorted((a, b) => Number(isRunning(a)) - Number(isRunning(b)))}
      keyOf={kind.restartPath}
      nameOf={nameOf}
      detail={errorOf}
      empty={empty}
    />
  );
}

/** Shows nothing without the tag `monitoring`. The server then names the plugin when it refuses a parameter. */
export function PluginNotice({ kind: { plugin } }: { readonly kind: LinkKind }) {
  const { data } = useApi<readonly { enabled_plugins?: readonly string[] }[]>(
    hasTag('monitoring') ? 'nodes?columns=enabled_plugins' : null,
  );
  if (data === null || data.some((node) => node.enabled_plugins?.includes(plugin))) return null;
  return (
    <Empty title={`The plugin ${plugin} is not enabled`} command={sh`rabbitmq-plugins enable ${plugin}`}>
      Run this command on every node. It needs no restart.
    </Empty>
  );
}

/** Sets the parameter again. The server replaces each `***` with the stored secret. */
function ResumeForm({ target }: { readonly target: string }) {
  const parameter = useApi<{ readonly value: object }>(target, { isPolled: false });
  return (
    <Form
      submit="Resume"
      isDisabled={parameter.data === null}
      onSubmit={() => api.put(target, { ...parameter.data, expected: parameter.data })}
      done="Resumed"
    >
      <p>This definition will be set again in your name, and messages will start to move.</p>
      <Loaded from={parameter}>
        {({ value }) => (
          <div>
            <Pairs of={value} />
          </div>
        )}
      </Loaded>
    </Form>
  );
}

function isRunning({ task_state }: Link): boolean {
  return task_state === 'running';
}

function summaryOf({ linkNoun }: LinkKind, links: readonly Link[]): string {
  return links.length === 0
    ? ''
    : `${formatCount(links.filter(isRunning).length)} of ${plural(links.length, linkNoun)} running`;
}

function unconfirmedOf({ pending, oldest_unconfirmed_ms }: Link) {
  return (
    <>
      <Count value={pending} />
      {pending > 0 && <div class="dim">oldest: {formatDuration(oldest_unconfirmed_ms)}</div>}
    </>
  );
}

function errorOf({ last_error, last_error_at }: Link) {
  return (
    last_error && (
      <div class="row-error">
        <span class="dim">Last error{last_error_at && ` at ${formatTime(last_error_at)}`}:</span>{' '}
        <bdi>{last_error}</bdi>
      </div>
    )
  );
}
