/** Exports definitions to a file, and imports a file after a preview of its changes. */

import { type Signal, useSignal } from '@preact/signals';
import { useEffect, useRef, useState } from 'preact/hooks';
import type { DefinitionChange, ImportPreview, Preview } from '../../../../../admin/previews/preview.ts';
import { api, path, request } from '../../api/client.ts';
import { saveFile } from '../../api/save-file.ts';
import { confirmAction } from '../../components/dialog.tsx';
import { CheckField, Form, SelectField, TextField } from '../../components/form.tsx';
import { ErrorText, Page, Section } from '../../components/page.tsx';
import { type Column, Table } from '../../components/table.tsx';
import { Badge, Name } from '../../components/text.tsx';
import { PreviewResult, reviewOf } from '../../findings/preview.tsx';
import { formatCount, plural } from '../../format.ts';
import { loginNotice } from '../../login/session.ts';
import { selectedVhost, vhostNames } from '../../state/preferences.ts';
import { currentUser } from '../../state/user.ts';

interface DryRun {
  readonly target: string;
  readonly file: File;
  readonly preview: ImportPreview | null;
  readonly error: unknown;
}

const OWN_PASSWORD = 'The file replaces your own password. You will be logged out, and need the one from the file.';
const CHANGES_SHOWN_MAX = 200;
const SKIPPED_SHOWN_MAX = 10;
const COLUMNS: readonly Column<DefinitionChange>[] = [
  { title: 'Name', cell: ({ name }) => <Name text={name} /> },
  { title: 'Virtual host', priority: 2, cell: ({ vhost }) => <Name text={vhost ?? ''} /> },
  {
    title: 'Change',
    isWrapped: true,
    cell: ({ action, kind, fields }) =>
      `${action} ${kind.replace('_', ' ')}${fields.length > 0 ? `: ${fields.join(', ')}` : ''}`,
  },
];

export function DefinitionsPage() {
  return (
    <Page title="Definitions" api="definitions" command="export_definitions definitions.json">
      <div class="two">
        <Section title="Export">
          <p class="admin-intro">
            The file has the durable queues, exchanges, bindings and policies, but no messages. It contains the
            passwords of shovels, upstreams and policies. An export of all virtual hosts also has the users and their
            password hashes.
          </p>
          <ExportForm />
        </Section>
        <Section title="Import">
          <p class="admin-intro">
            Choose a file from Warren or RabbitMQ to see what it would change. An import is applied completely or not at
            all, and deletes no objects.
          </p>
          <ImportForm />
        </Section>
      </div>
    </Page>
  );
}

function ExportForm() {
  const vhost = useSignal(selectedVhost.value);
  const fileName = useSignal(`definitions-${new Date().toISOString().slice(0, 10)}.json`);
  const download = async (): Promise<void> => {
    const response = await request('GET', targetOf(vhost.value));
    saveFile(await response.blob(), fileName.value);
  };
  return (
    <Form submit="Download definitions" kind="plain" onSubmit={download}>
      <ScopeField value={vhost} />
      <TextField label="File name" value={fileName} isRequired />
    </Form>
  );
}

function ImportForm() {
  const vhost = useSignal('');
  const input = useRef<HTMLInputElement>(null);
  const [file, setFile] = useState<File | null>(null);
  const skipsUnsupported = useSignal(false);
  const target = `${targetOf(vhost.value)}?skip_unsupported=${skipsUnsupported.value}`;
  const dryRun = useDryRun(target, file);
  const changeCount = dryRun?.preview?.changes.length ?? 0;
  const shownEffects = dryRun?.preview && effectsOf(dryRun.preview);
  const done = 'Definitions imported';
  const submit = async (): Promise<unknown> => {
    if (file === null) return false;
    // Queues may have grown since the file was chosen.
    const preview = await previewImport(target, file);
    const endsSession = preview.changes.some(isOwnPassword);
    const run = async (): Promise<void> => {
      await api.post(target, asJson(file));
      if (endsSession) loginNotice.value = `${done}. They have replaced your password. Log in with the new one.`;
      if (input.current !== null) input.current.value = '';
      setFile(null);
    };
    const effects = effectsOf(preview);
    const review = effects && reviewOf(effects, 'Import');
    const loss = review?.isSafe === false ? review : null;
    if (loss === null && !endsSession) return run();
    const text = (
      <>
        {endsSession && <p class="consequence">{OWN_PASSWORD}</p>}
        {loss?.text}
      </>
    );
    confirmAction({
      title: 'Import these definitions?',
      text,
      button: loss?.button ?? 'Import and log out',
      run,
      done,
    });
    return false;
  };
  return (
    <Form
      submit={changeCount === 0 ? 'Import' : `Import ${plural(changeCount, 'change')}`}
      isDisabled={changeCount === 0}
      onSubmit={submit}
      done={done}
    >
      <ScopeField value={vhost} />
      <div class="field">
        <label for="definitions-file">Definitions file</label>
        <input
          id="definitions-file"
          type="file"
          ref={input}
          onChange={(event) => setFile(event.currentTarget.files?.[0] ?? null)}
        />
      </div>
      <CheckField
        label="Skip unsupported types"
        value={skipsUnsupported}
        hint="Leaves out such exchanges and queues."
      />
      {file !== null && dryRun === null && <p class="loading">Checking the file…</p>}
      <ErrorText error={dryRun?.error ?? null} />
      {dryRun?.preview && <ImportChanges {...dryRun.preview} />}
      {shownEffects && <PreviewResult preview={shownEffects} />}
    </Form>
  );
}

/** Returns null until the response for this file and target has arrived. */
function useDryRun(target: string, file: File | null): DryRun | null {
  const [result, setResult] = useState<DryRun | null>(null);
  useEffect(() => {
    if (file === null) return undefined;
    let isCurrent = true;
    previewImport(target, file).then(
      (preview) => isCurrent && setResult({ target, file, preview, error: null }),
      (error) => isCurrent && setResult({ target, file, preview: null, error }),
    );
    return () => {
      isCurrent = false;
    };
  }, [target, file]);
  return result?.target === target && result.file === file ? result : null;
}

function ImportChanges({ changes, skipped, warnings: faulty = [] }: ImportPreview) {
  const updated = changes.filter(({ action }) => action === 'update');
  const created = changes.filter(({ action }) => action === 'create');
  const shown = [...updated, ...created].slice(0, CHANGES_SHOWN_MAX);
  const warnings = skipped.slice(0, SKIPPED_SHOWN_MAX).map((text) => `Skips ${text}`);
  if (skipped.length > warnings.length)
    warnings.push(`Skips ${plural(skipped.length - warnings.length, 'more item')}.`);
  warnings.push(...faulty.slice(0, SKIPPED_SHOWN_MAX));
  if (faulty.length > SKIPPED_SHOWN_MAX)
    warnings.push(`And ${plural(faulty.length - SKIPPED_SHOWN_MAX, 'more warning')}.`);
  return (
    <div class="preview">
      <div role="status">
        <p class="preview-summary">
          {changes.length === 0
            ? 'Changes nothing.'
            : `Creates ${plural(created.length, 'object')} and updates ${formatCount(updated.length)}.`}
        </p>
        {warnings.map((text) => (
          <p class="preview-effect" key={text}>
            <Badge tone="warn">Warning</Badge> <span>{text}</span>
          </p>
        ))}
      </div>
      <Table label="Changes" columns={COLUMNS} rows={shown} keyOf={(row) => String(shown.indexOf(row))} empty="" />
      {changes.length > shown.length && <p class="dim">and {formatCount(changes.length - shown.length)} more</p>}
    </div>
  );
}

/** Returns the previews of the policies and of the permissions as one. */
function effectsOf({ policies: a, permissions: b }: ImportPreview): Preview | undefined {
  if (a === undefined || b === undefined) return a ?? b;
  return {
    summary: `${a.summary} ${b.summary}`,
    effects: [...a.effects, ...b.effects.filter((one) => a.effects.every(({ sentence }) => sentence !== one.sentence))],
    objects: [...a.objects, ...b.objects],
    object_count: a.object_count + b.object_count,
    dropped_messages: a.dropped_messages + b.dropped_messages,
    expiring_messages: a.expiring_messages,
    silent_nodes: [...new Set([...a.silent_nodes, ...b.silent_nodes])],
  };
}

function isOwnPassword({ kind, name, fields }: DefinitionChange): boolean {
  return kind === 'user' && name === currentUser.value?.name && fields.includes('password_hash');
}

function ScopeField({ value }: { readonly value: Signal<string> }) {
  return <SelectField label="Virtual host" value={value} options={[['', 'All'], ...vhostNames.value]} />;
}

function previewImport(target: string, file: File): Promise<ImportPreview> {
  return api.query(`${target}&dry_run=true`, asJson(file));
}

function targetOf(vhost: string): string {
  return vhost === '' ? 'definitions' : path`definitions/${vhost}`;
}

/** Returns the file with the content type of JSON. The browser would derive the type from the file name. */
function asJson(file: File): Blob {
  return new Blob([file], { type: 'application/json' });
}
