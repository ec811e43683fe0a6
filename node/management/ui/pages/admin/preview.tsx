/** Shows what a change of a policy, a limit or a permission would do. */
import type { Preview, PreviewedObject } from '../../../../admin/previews/preview.ts';
import { type Column, Table } from '../../components/table.tsx';
import { Badge, Name } from '../../components/text.tsx';
import { formatCount } from '../../format.ts';

const BADGES = {
  problem: { tone: 'bad', children: 'Loss' },
  warning: { tone: 'warn', children: 'Warning' },
  note: { children: 'Note' },
} as const;

const COLUMNS: readonly Column<PreviewedObject>[] = [
  {
    title: 'Name',
    cell: ({ kind, name }) => (
      <>
        <Name text={name || '(AMQP default)'} />
        <div class="dim">{kind}</div>
      </>
    ),
  },
  { title: 'Change', isWrapped: true, cell: (object) => <Changes {...object} /> },
];

export function PreviewResult({ preview }: { readonly preview: Preview }) {
  const { summary, effects, objects, object_count } = preview;
  return (
    <div class="preview">
      <div role="status">
        <p class="preview-summary">{summary}</p>
        {effects.map(({ severity, sentence }) => (
          <p class="preview-effect" key={sentence}>
            <Badge {...BADGES[severity]} /> <span>{sentence}</span>
          </p>
        ))}
      </div>
      <Table
        label="Affected objects"
        columns={COLUMNS}
        rows={objects}
        keyOf={({ kind, name }) => `${kind} ${name}`}
        view={preview}
        empty=""
      />
      {object_count > objects.length && <p class="dim">and {formatCount(object_count - objects.length)} more</p>}
    </div>
  );
}

function Changes({ changes, effects }: PreviewedObject) {
  return (
    <>
      {changes.length + effects.length === 0 && <span class="dim">unchanged</span>}
      {changes.map(({ setting, from, to }) => (
        <div key={setting}>
          <span class="dim">{setting}:</span> <bdi>{from ?? 'none'}</bdi> → <bdi>{to ?? 'none'}</bdi>
        </div>
      ))}
      {effects.map(({ severity, code, sentence }) => (
        <div key={code} class={severity === 'note' ? 'dim' : `is-${severity}`}>
          {sentence}
        </div>
      ))}
    </>
  );
}
